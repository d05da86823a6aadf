// Package router tests the router's daemon in front of real controllers on fake storage hosts.
package router

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	driver "github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/daemon"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/diagnose/lost"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/router"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/fake/fakesite"
	"github.com/tarn-csi/tarn/test/inprocess"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
	"github.com/tarn-csi/tarn/test/poll"
)

type site struct {
	*fakesite.Site
	t       *testing.T
	cluster *fakekube.Cluster
}

func newSite(t *testing.T) *site {
	s := &site{fakesite.New(t), t, &fakekube.Cluster{}}
	s.Config.DriverName, s.Config.Kubeconfig = inprocess.DriverName, fakekube.Kubeconfig(t, s.cluster)
	return s
}

type host struct {
	*fakesite.Host
	driver *inprocess.Driver
}

// add starts a host with a real controller.
func (s *site) add(name string, pools ...string) host {
	return s.addWith(func(*inprocess.Parts) {}, name, pools...)
}

func (s *site) addWith(change func(*inprocess.Parts), name string, pools ...string) host {
	h := host{s.NewHost(name, pools...), inprocess.Start(s.t, change, func(p *inprocess.Parts) {
		p.Pools = pools
		p.Register = func(on *grpc.Server, id *driver.Identity, _ *driver.Controller, node *driver.Node) {
			driver.Register(on, id, nil, node)
		}
		for _, pool := range pools[1:] {
			must(s.t, p.ZFS.(storage.ZFS).Make("tank/"+pool))
		}
	})}
	earlier := source.New(s.t.Context(), source.Config{Volumes: h.driver.Volumes, Backups: backup.New(backup.Config{})})
	driver.Register(h.Calls.Server, &driver.Identity{}, &driver.Controller{Volumes: h.driver.Volumes, Source: earlier}, nil)
	router.HandleSource(h.Calls, earlier)
	view.HandleLost(h.Calls, lost.Host{Volumes: h.driver.Volumes}.Find)
	h.Start(directory.Online)
	return h
}

// has reports whether the host has the dataset of a volume.
func (h host) has(name string) bool {
	return slices.ContainsFunc(h.driver.Storage.Pool.Names(), func(dataset string) bool { return filepath.Base(dataset) == name })
}

// client calls a router.
type client struct {
	csi.ControllerClient
	t    *testing.T
	conn *grpc.ClientConn
	stop func()
	// commands is the socket for `tarn recover`.
	commands string
}

// startRouter starts a router with the current settings, and waits until it is ready.
func (s *site) startRouter() client { return s.startRouterIn(storage.New(s.t).Dir("")) }

func (s *site) startRouterIn(dir string) client {
	t, c := s.t, s.Joined(dir)
	c.Endpoint, c.RunDir = "unix://"+dir+"/csi.sock", dir
	must(t, c.Complete())
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- daemon.Run(ctx, c, quiet.Logger()) }()
	conn, err := grpc.NewClient(c.Endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	r := client{csi.NewControllerClient(conn), t, conn, sync.OnceFunc(func() { conn.Close(); cancel(); must(t, <-ended) }), api.SummarySocket(c)}
	t.Cleanup(r.stop)
	poll.Until(t, "the router is ready", func() bool {
		conn.ResetConnectBackoff()
		answer, err := csi.NewIdentityClient(conn).Probe(ctx, &csi.ProbeRequest{})
		return err == nil && answer.GetReady().GetValue()
	})
	return r
}

// pairs converts words of the form KEY=VALUE.
func pairs(words string) map[string]string {
	m := map[string]string{}
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		m[key] = value
	}
	return m
}

var mounted = []*csi.VolumeCapability{{
	AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
	AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
}}

const volumeBytes = 64 << 20

func request(name, parameters string) *csi.CreateVolumeRequest {
	return &csi.CreateVolumeRequest{
		Name: name, Parameters: pairs("protocol=nfs " + parameters), VolumeCapabilities: mounted, CapacityRange: &csi.CapacityRange{RequiredBytes: volumeBytes},
	}
}

// creates expects that a request gives a volume in a pool.
func (c client) creates(req *csi.CreateVolumeRequest, pool string) *csi.Volume {
	c.t.Helper()
	answer, err := c.CreateVolume(c.t.Context(), req)
	if id := answer.GetVolume().GetVolumeId(); id != pool+"/"+req.GetName() {
		c.t.Fatalf("%s with %v gives %q, %v, want pool %s", req.GetName(), req.GetParameters(), id, err, pool)
	}
	return answer.GetVolume()
}

// alwaysChooses creates enough volumes to rule out luck.
func (c client) alwaysChooses(parameters, pool string) {
	c.t.Helper()
	for range 12 {
		must(c.t, c.remove(c.creates(request("sample", parameters), pool).GetVolumeId()))
	}
}

func (c client) refuses(req *csi.CreateVolumeRequest, code codes.Code, text string) {
	c.t.Helper()
	_, err := c.CreateVolume(c.t.Context(), req)
	wantError(c.t, err, code, text)
}

func (c client) remove(id string) error {
	_, err := c.DeleteVolume(c.t.Context(), &csi.DeleteVolumeRequest{VolumeId: id})
	return err
}

// awaitAnswer waits until the error of reading a volume has a text.
func (c client) awaitAnswer(id, text string) {
	c.t.Helper()
	poll.Until(c.t, id+" gives "+text, func() bool {
		_, err := c.ControllerGetVolume(c.t.Context(), &csi.ControllerGetVolumeRequest{VolumeId: id})
		return strings.Contains(fmt.Sprint(err), text)
	})
}

// listAll reads all pages, as the attacher does.
func (c client) listAll(limit int32) (ids []string) {
	c.t.Helper()
	for token := ""; ; {
		page, err := c.ListVolumes(c.t.Context(), &csi.ListVolumesRequest{MaxEntries: limit, StartingToken: token})
		if n := len(page.GetEntries()); err != nil || limit > 0 && n > int(limit) {
			c.t.Fatalf("the page after %q has %d entries: %v", token, n, err)
		}
		for _, e := range page.GetEntries() {
			ids = append(ids, e.GetVolume().GetVolumeId())
		}
		if token = page.GetNextToken(); token == "" {
			return ids
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, code codes.Code, text string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("got %v, want %s with %q", err, code, text)
	}
}
