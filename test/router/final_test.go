package router

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/inprocess"
)

// slowCopy is a full copy in pool a that has outlasted its call.
type slowCopy struct {
	pool.ZFS
	*site
	host    host
	request *csi.CreateVolumeRequest
	endCall func()
	resume  chan struct{}
	// err is the result of each copy after resume is closed.
	err error
}

func (c *slowCopy) Copy(ctx context.Context, snapshot string, s zfs.Spec) error {
	c.endCall()
	select {
	case <-c.resume:
	case <-ctx.Done():
	}
	if c.err != nil {
		return c.err
	}
	return c.ZFS.Copy(ctx, snapshot, s)
}

func startSlowCopy(t *testing.T, parameters string) *slowCopy {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	c := &slowCopy{site: newSite(t), request: fullCopy("copy", parameters), endCall: cancel, resume: make(chan struct{})}
	c.host = c.addWith(func(p *inprocess.Parts) { c.ZFS, p.ZFS = p.ZFS, c }, "host-a", "a")
	r := c.startRouter()
	r.creates(request("origin", ""), "a")
	_, err := r.CreateVolume(ctx, c.request)
	wantError(t, err, codes.Canceled, "")
	return c
}

func (c *slowCopy) finish(err error) {
	c.err = err
	close(c.resume)
	must(c.t, c.host.driver.Volumes.Pools().Wait(c.t.Context()))
}

// fullCopy returns a request for a copy of a/origin.
func fullCopy(name, parameters string) *csi.CreateVolumeRequest {
	req := request(name, parameters+" cloneMode=full")
	req.VolumeContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: "a/origin"}}}
	return req
}

func TestACopyThatFillsItsPoolEndsWithAFinalCode(t *testing.T) {
	c := startSlowCopy(t, anyPool)
	r := c.startRouter()
	r.refuses(c.request, codes.Aborted, "")
	c.finish(zfs.ErrNoSpace)
	for range 2 {
		r.refuses(c.request, codes.ResourceExhausted, zfs.ErrNoSpace.Error())
	}
}

func TestACordonIsNotFinalForARunningCopy(t *testing.T) {
	for _, parameters := range []string{"pool=a", anyPool} {
		t.Run(parameters, func(t *testing.T) {
			c := startSlowCopy(t, parameters)
			c.Pool("a").Cordoned = true
			r := c.startRouter()
			r.refuses(c.request, codes.Aborted, "")
			c.finish(nil)
			r.creates(c.request, "a")
		})
	}
}

func TestAnInterruptedCopyResumesInACordonedPool(t *testing.T) {
	s, a, _ := twoHosts(t)
	req := fullCopy("copy", "pool=a")
	r := s.startRouter()
	r.creates(request("origin", ""), "a")
	r.creates(req, "a")
	p := a.driver.Volumes.Pools().Find("a")
	must(t, a.driver.Storage.Pool.Rename(t.Context(), p.Dataset("copy"), p.Incoming(volume.ID{Pool: "a", Component: "copy"})))
	s.Pool("a").Cordoned = true
	s.startRouter().creates(req, "a")
}

func TestARetryCreatesNoVolumeOutsideItsZones(t *testing.T) {
	c := startSlowCopy(t, anyPool)
	c.finish(zfs.ErrNoSpace)
	c.Pool("a").Zone = "east"
	c.request.AccessibilityRequirements = &csi.TopologyRequirement{Requisite: []*csi.Topology{zone("west")}}
	c.startRouter().refuses(c.request, codes.ResourceExhausted, "is in zone east")
}

func TestAFailureOfTheAPIServerTiesNoClaimToAFullPool(t *testing.T) {
	for _, c := range []struct {
		method, path string
		status       int
		isRetried    bool
	}{
		{http.MethodGet, fakekube.Volumes + "/v", http.StatusTooManyRequests, false},
		{http.MethodGet, fakekube.Volumes + "/v", http.StatusInternalServerError, true},
		{http.MethodPost, fakekube.Leases, http.StatusGatewayTimeout, false},
	} {
		t.Run(fmt.Sprint(c.status), func(t *testing.T) {
			s, a, _ := twoHosts(t)
			var hasFailed atomic.Bool
			s.Config.Kubeconfig = fakekube.Kubeconfig(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == c.method && strings.HasPrefix(r.URL.Path, c.path) && !hasFailed.Swap(true) {
					if c.status == http.StatusTooManyRequests {
						w.Header().Set("Retry-After", "1")
					}
					w.WriteHeader(c.status)
					w = httptest.NewRecorder()
				}
				s.cluster.ServeHTTP(w, r)
			}))
			r, req := s.startZonedRouter(), preferringA("v", "thin=false", volumeBytes)
			a.driver.Storage.Pool.Resize(volumeBytes / 2)
			if c.isRetried {
				r.refuses(req, codes.Unavailable, "Lease")
			}
			r.creates(req, "b")
		})
	}
}
