//go:build long

package router

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/poll"
)

const (
	hostCount, volumesPerHost = 100, 1000
	// apiTime is the simulated time of each request to the API server.
	apiTime = 5 * time.Millisecond
	// These are the chart's settings of the sidecars.
	workers, sidecarTimeout = 64, 150 * time.Second
)

type fleet struct {
	*site
	hosts  []*simulated
	daemon *realdaemon.Daemon
	router client
}

// TestScale measures bin/tarn as the router of simulated hosts.
func TestScale(t *testing.T) {
	f := startFleet(t)
	f.measureCalls()
	f.measureList(500)
	f.measureList(0)
	f.measureHungHost()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", f.daemon.PID()))
	must(t, err)
	_, peak, _ := strings.Cut(string(text), "VmHWM:")
	var kiB float64
	_, err = fmt.Sscan(peak, &kiB)
	must(t, err)
	f.report("peak memory in MiB", kiB/1024, 200)
	if strings.Contains(f.daemon.Log(), "cannot read the state of a host") {
		t.Error("the router has not kept the metrics of all hosts, so its memory is too low")
	}
}

func startFleet(t *testing.T) *fleet {
	f := &fleet{site: newSite(t)}
	api := fakekube.Kubeconfig(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		retry.Sleep(r.Context(), apiTime)
		f.cluster.ServeHTTP(w, r)
	}))
	for i := range hostCount {
		f.hosts = append(f.hosts, f.simulate(fmt.Sprint("pool-", i), volumesPerHost))
	}
	dir := t.TempDir()
	f.Config.StateDir = dir + "/state"
	settings := f.RouterSettings() + "kubeconfig: " + api
	must(t, os.WriteFile(dir+"/router.yaml", []byte(settings), 0o600))
	f.daemon = &realdaemon.Daemon{Dir: dir, Args: []string{"--config", dir + "/router.yaml", "--log-level", "info"}}
	t.Cleanup(f.daemon.Kill)
	must(t, f.daemon.Start(t.Context()))
	f.router = client{ControllerClient: csi.NewControllerClient(f.daemon.Conn()), t: t}
	return f
}

func (f *fleet) report(what string, value, limit float64) {
	if fmt.Printf("router: %s: %.2f\n", what, value); value > limit {
		f.t.Errorf("%s is above %.2f", what, limit)
	}
}

func seconds(work func()) float64 {
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// measureCalls alternates between a call through the router and the same call straight to a host.
func (f *fleet) measureCalls() {
	t, ctx, address := f.t, f.t.Context(), f.hosts[0].CallAddress
	conn, err := link.Dial(address, f.Certificate(certs.Router).Client(address))
	must(t, err)
	defer conn.Close()
	compare := func(name string, limit float64, call func(c csi.ControllerClient, pool string) (any, error)) {
		var times [2][]float64
		for _, h := range f.hosts {
			for i, c := range []csi.ControllerClient{f.router, csi.NewControllerClient(conn)} {
				times[i] = append(times[i], seconds(func() { _, err = call(c, h.pool.Name) }))
				must(t, err)
			}
		}
		f.report(name+", relative to a direct call", median(times[0])/median(times[1]), limit)
	}
	compare("ControllerPublishVolume", 1.1, func(c csi.ControllerClient, pool string) (any, error) {
		return c.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{VolumeId: pool + "/v"})
	})
	compare("DeleteVolume", 1.1, func(c csi.ControllerClient, pool string) (any, error) {
		return c.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: pool + "/v"})
	})
	compare("CreateVolume in a named pool", 1.1, func(c csi.ControllerClient, pool string) (any, error) {
		return c.CreateVolume(ctx, request("v", "pool="+pool))
	})
	compare("CreateVolume with its Lease", 1.5, func(c csi.ControllerClient, pool string) (any, error) {
		return c.CreateVolume(ctx, request("v-"+pool, anyPool))
	})
}

func (f *fleet) measureList(limit int32) {
	var ids []string
	took := seconds(func() { ids = f.router.listAll(limit) })
	if n := len(ids); n != hostCount*volumesPerHost || !slices.IsSorted(ids) || len(slices.Compact(ids)) != n {
		f.t.Errorf("the list of %d volumes is incomplete or out of order", n)
	}
	f.report(fmt.Sprintf("ListVolumes with max_entries %d, relative to the attacher's timeout", limit), took/sidecarTimeout.Seconds(), 1)
}

// measureHungHost imitates the provisioner's workers and retries. It times bursts of claims for the other hosts.
func (f *fleet) measureHungHost() {
	const pending, burstSize = 50, 200
	ctx, cancel := context.WithCancel(f.t.Context())
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel()
	free := semaphore.NewWeighted(workers)
	var begun, refused atomic.Int64
	claim := func(h *simulated) error {
		if err := free.Acquire(ctx, 1); err != nil {
			return err
		}
		defer free.Release(1)
		ctx, cancel := context.WithTimeout(ctx, sidecarTimeout)
		defer cancel()
		_, err := f.router.CreateVolume(ctx, request(fmt.Sprint("claim-", begun.Add(1)), "pool="+h.pool.Name))
		return err
	}
	bursts := func() {
		for range 5 {
			var burst errgroup.Group
			for i := range burstSize {
				burst.Go(func() error { return claim(f.hosts[1+i%(hostCount-1)]) })
			}
			must(f.t, burst.Wait())
		}
	}
	usual := seconds(bursts)
	f.hosts[0].hangs.Store(true)
	begun.Store(0)
	for range pending {
		waiting.Go(func() {
			for range (retry.Backoff{First: time.Second, Max: time.Minute}).Attempts(ctx) {
				if claim(f.hosts[0]) != nil {
					refused.Add(1)
				}
			}
		})
	}
	poll.Until(f.t, "the claims are pending", func() bool { return begun.Load() >= pending })
	f.report("claims when a host begins to hang, relative to before", seconds(bursts)/usual, 1.5)
	poll.Until(f.t, "the claims are retried", func() bool { return refused.Load() >= pending })
	f.report("claims while the host hangs, relative to before", seconds(bursts)/usual, 1.5)
}
