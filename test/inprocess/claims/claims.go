// Package claims sends the requests of claims with rebind to one storage host.
package claims

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// Request returns a request for the claim shop/data, with further keys and values. name must be pvc-UID.
func Request(name, protocol string, pairs ...string) provision.CreateRequest {
	r := rig.OwnedBy("data", "shop", name)
	r.Name, pairs = name, append([]string{"protocol", protocol, "rebind", "true"}, pairs...)
	for i := 0; i < len(pairs); i += 2 {
		r.Parameters[pairs[i]] = pairs[i+1]
	}
	return r
}

// ExceedQuota gives the parent a quota, and fills it through a volume. ZFS then moves nothing into or out of the trash.
func ExceedQuota(e *rig.Env, name string) {
	e.T.Helper()
	parent, err := e.Pool.Get(e.T.Context(), rig.Parent)
	rig.Must(e.T, err)
	rig.Must(e.T, e.Pool.Put(rig.Parent, "quota", fmt.Sprint(parent.Bytes("used")+rig.MiB)))
	rig.WantKind(e.T, e.Pool.Write(rig.Parent+"/"+name, rig.GiB), syscall.ENOSPC)
}

// Cluster has no PersistentVolumes, and only the claim of its latest request.
type Cluster struct {
	T    *testing.T
	Name string
	Host *source.Host
	// Annotation is set on each claim. Event has a line for each event of the latest request.
	Annotation, Event string
	// IsAnswered is true if a user has added Annotation to the claim.
	IsAnswered bool
}

// Connect replaces the Host. The result ends its background work, as the end of the test does.
func (c *Cluster) Connect(e *rig.Env, targets source.Targets, patience time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(c.T.Context())
	h := source.New(ctx, source.Config{Volumes: e.Service, Backups: targets, Patience: patience})
	c.Host = h
	c.T.Cleanup(h.Wait)
	return func() {
		cancel()
		h.Wait()
	}
}

// Binder returns a binder whose cluster has the claim of the request with this name.
func (c *Cluster) Binder(name string) *rebind.Binder {
	return rebind.New(rebind.Config{Cluster: api{c, strings.TrimPrefix(name, "pvc-")}, Hosts: c.Host, Events: true, Log: storage.Quiet()})
}

// Try sends a request once.
func (c *Cluster) Try(r provision.CreateRequest) (v volume.Volume, err error) {
	c.Event = ""
	err = c.Binder(r.Name).Create(c.T.Context(), r, func(order reassign.Order, _ map[string]string) (err error) {
		v, err = c.Host.Create(c.T.Context(), r, order)
		return err
	})
	return v, err
}

// Bind expects that a request succeeds with these words in its event. Without words, it must have no event.
func (c *Cluster) Bind(r provision.CreateRequest, words string) volume.Volume {
	c.T.Helper()
	v, err := c.Try(r)
	if err != nil || !strings.Contains(c.Event, words) || words == "" && c.Event != "" {
		c.T.Fatalf("%s has the event %q and the error %v, want %q", r.Name, c.Event, err, words)
	}
	return v
}

// WantPending expects that a claim waits for a cause with these words.
func (c *Cluster) WantPending(r provision.CreateRequest, words ...string) {
	c.T.Helper()
	_, err := c.Try(r)
	rig.WantKind(c.T, err, fault.Unavailable, words...)
}

// api implements rebind.Cluster.
type api struct {
	*Cluster
	uid string
}

func (a api) ID(context.Context) (string, error) { return a.Name, nil }

func (a api) Claim(context.Context, volume.Owner) (kube.Claim, error) {
	claim := kube.Claim{Reference: kube.Reference{UID: a.uid}, Annotations: map[string]string{volume.RebindAnnotation: a.Annotation}}
	if a.IsAnswered {
		claim.AddedAnnotations = []string{volume.RebindAnnotation}
	}
	return claim, nil
}

func (api) PV(context.Context, string) (kube.PV, error) { return kube.PV{}, nil }

func (api) PVNames(context.Context) (map[string][]string, error) { return nil, nil }

func (a api) RecordEvent(_ context.Context, _ kube.Claim, reason, message string) error {
	a.Event += reason + ": " + message + "\n"
	return nil
}
