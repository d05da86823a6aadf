package router

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/inprocess"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
	"github.com/tarn-csi/tarn/test/poll"
)

const (
	shop    = "/api/v1/namespaces/shop"
	lasting = "rebind=true "
)

// startCluster gives the cluster a new ID, and starts a router.
func (s *site) startCluster() client {
	s.cluster.Put("/api/v1/namespaces", "kube-system", nil)
	return s.startRouter()
}

// claim creates or replaces a claim, and returns its request.
func (s *site) claim(name, parameters string, annotations ...string) *csi.CreateVolumeRequest {
	meta := fakekube.Metadata{Name: name, Annotations: pairs(strings.Join(annotations, " "))}
	pv := "pvc-" + s.cluster.PutObject(shop+"/persistentvolumeclaims", fakekube.Object{Metadata: meta})
	return request(pv, fmt.Sprintf("%s %[2]spvc/namespace=shop %[2]spvc/name=%[3]s %[2]spv/name=%[4]s", parameters, "csi.storage.k8s.io/", name, pv))
}

func (s *site) awaitEvent(kind, text string) {
	s.t.Helper()
	poll.Until(s.t, "an event with "+text, func() bool {
		return slices.ContainsFunc(s.cluster.Objects(shop+"/events"), func(e fakekube.Object) bool { return e.Type == kind && strings.Contains(e.Message, text) })
	})
}

// guidOf expects that a request gives a volume in the host's pool, and identifies the dataset.
func (c client) guidOf(req *csi.CreateVolumeRequest, h host) string {
	c.t.Helper()
	c.creates(req, h.Reports[0].Pool)
	d, err := h.driver.Storage.Pool.Get(c.t.Context(), storage.Parent+"/"+req.GetName())
	guid, _ := d.Value("guid")
	if guid == "" {
		c.t.Fatalf("%s has no GUID: %v", req.GetName(), err)
	}
	return guid
}

func (c client) rebinds(req *csi.CreateVolumeRequest, h host, guid string) {
	c.t.Helper()
	if c.guidOf(req, h) != guid {
		c.t.Fatalf("%s with %v has another dataset", req.GetName(), req.GetParameters())
	}
}

func TestARebindStaysInItsPool(t *testing.T) {
	s, _, b := twoHosts(t)
	req := s.claim("data", lasting+"poolSelector=name=b")
	guid := s.startCluster().guidOf(req, b)
	s.Pool("b").Cordoned, s.Pool("b").Zone = true, "west"
	r := s.startRouter()
	for _, parameters := range []string{"", "pool=a", "poolSelector=name=a", anyPool} {
		old := req
		must(t, r.remove("b/"+old.GetName()))
		req = s.claim("data", lasting+parameters)
		r.rebinds(req, b, guid)
		r.refuses(old, codes.FailedPrecondition, "was deleted")
		must(t, r.remove("b/"+old.GetName()))
		r.rebinds(req, b, guid)
	}
	s.awaitEvent("Normal", "from the trash")
	if n := s.cluster.Count(fakekube.Leases); n > 0 {
		t.Errorf("%d Leases remain", n)
	}

	req = s.claim("data", lasting+anyPool)
	req.AccessibilityRequirements = &csi.TopologyRequirement{Requisite: []*csi.Topology{zone("east")}}
	r.refuses(req, codes.ResourceExhausted, "run the pod in that zone")
	req.AccessibilityRequirements.Requisite[0] = zone("west")
	if got := r.creates(req, "b").GetAccessibleTopology(); !strings.Contains(fmt.Sprint(got), "west") {
		t.Errorf("the topology is %v", got)
	}
}

func TestAClaimWaitsForAHostThatIsOldOrDown(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.add("host-a", "a")
	old := s.NewHost("host-b", "b")
	old.Start(directory.Online)
	r := s.startCluster()
	r.refuses(s.claim("data", lasting), codes.Unavailable, "upgrade Tarn on the host")
	old.Stop()
	r.refuses(s.claim("data", lasting), codes.Unavailable, "may have earlier data: pool b")
	r.creates(s.claim("plain", ""), "a")
	r.creates(s.claim("data", lasting, volume.RebindAnnotation+"=empty"), "a")
}

func TestRecoveryCoversAllHosts(t *testing.T) {
	s, a, b := twoHosts(t)
	lost := s.startCluster()
	published, plain, named := s.claim("published", lasting), s.claim("plain", "pool=b"), s.claim("named", lasting)
	guids := []string{lost.guidOf(published, a), lost.guidOf(plain, b)}
	publication := &csi.ControllerPublishVolumeRequest{VolumeId: "a/" + published.GetName(), NodeId: inprocess.OtherNodeID, VolumeCapability: mounted[0]}
	_, err := lost.ControllerPublishVolume(t.Context(), publication)
	must(t, err)
	s.cluster.Put(fakekube.Volumes, "static", map[string]any{"csi": pairs("driver=" + inprocess.DriverName + " volumeHandle=" + lost.creates(named, "a").GetVolumeId())})

	r := s.startCluster()
	waiting := s.claim("published", lasting)
	r.refuses(waiting, codes.Unavailable, "tarn recover")
	empty := r.creates(s.claim("plain", ""), "a")
	s.awaitEvent("Warning", "b/"+plain.GetName()+" has the data")
	must(t, r.remove(empty.GetVolumeId()))
	plan, err := api.PlanRecovery.Call(t.Context(), r.commands, rebind.Selection{}, nil)
	must(t, err)
	plan, err = api.Recover.Call(t.Context(), r.commands, plan.Confirm(rebind.Selection{}), func(admin.Progress) {})
	if exports := a.driver.Storage.Exports(); err != nil || len(plan.Volumes) != 2 || len(plan.Failures) > 0 || len(exports) > 0 || !a.has(named.GetName()) {
		t.Fatalf("the recovery gives %+v, %v, and leaves the exports %q", plan, err, exports)
	}

	_, err = lost.ControllerPublishVolume(t.Context(), publication)
	wantError(t, err, codes.NotFound, "")
	must(t, lost.remove("b/"+plain.GetName()))
	r.rebinds(waiting, a, guids[0])
	r.rebinds(s.claim("plain", lasting), b, guids[1])
}

func TestManyClaimsRebindAtOnce(t *testing.T) {
	const claims = 20
	s, a, b := twoHosts(t)
	r := s.startCluster()
	for range 2 {
		var calls errgroup.Group
		ids := make([]string, claims)
		for i := range ids {
			req := s.claim(fmt.Sprint("data-", i), lasting+anyPool)
			calls.Go(func() error {
				return poll.Wait(t.Context(), "the claim is bound", func() error {
					answer, err := r.CreateVolume(t.Context(), req)
					ids[i] = answer.GetVolume().GetVolumeId()
					return err
				})
			})
		}
		must(t, calls.Wait())
		for _, id := range ids {
			must(t, r.remove(id))
		}
	}
	if n := len(a.driver.Volumes.Trash().List(t.Context()).Entries) + len(b.driver.Volumes.Trash().List(t.Context()).Entries); n != claims {
		t.Errorf("%d claims have had %d volumes", claims, n)
	}
}

func TestAHungRepositoryDelaysNoRebindFromAPool(t *testing.T) {
	t.Parallel()
	const maxCalls = 8
	s := newSite(t)
	a, b := s.add("host-a", "a"), s.NewHost("host-b", "b")
	var searches atomic.Int32
	for _, method := range []link.Method[source.Query, source.Answer]{"FindEarlierVolumes", "FindEarlierBackups"} {
		method.Handle(b.Calls, func(ctx context.Context, q source.Query) (source.Answer, error) {
			if q.Search == source.Backups {
				searches.Add(1)
				<-ctx.Done()
			}
			return source.Answer{}, ctx.Err()
		})
	}
	b.Start(directory.Online)
	r := s.startCluster()
	guid := r.guidOf(s.claim("data", lasting+"backup=none"), a)
	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	for i := range maxCalls {
		calls.Go(func() { _, _ = r.CreateVolume(t.Context(), s.claim(fmt.Sprint("new-", i), lasting)) }) // it ends with the test
	}
	poll.Until(t, "the searches hang", func() bool { return searches.Load() == maxCalls })
	r.rebinds(s.claim("data", lasting), a, guid)
}
