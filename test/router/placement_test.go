package router

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/inprocess"
)

const anyPool = "poolSelector=*"

// twoHosts returns a site with the pools a and b, whose label "name" has their name.
func twoHosts(t *testing.T) (s *site, a, b host) {
	t.Parallel()
	s = newSite(t)
	a, b = s.add("host-a", "a"), s.add("host-b", "b")
	s.Pool("a").Labels, s.Pool("b").Labels = pairs("name=a"), pairs("name=b")
	return s, a, b
}

func TestAClassNamesOrSelectsItsPool(t *testing.T) {
	s, _, _ := twoHosts(t)
	r := s.startRouter()
	for parameters, pool := range map[string]string{"": "a", "pool=b": "b", "poolSelector=name=b": "b", "poolSelector=name!=b": "a"} {
		r.alwaysChooses(parameters, pool)
	}
	for parameters, text := range map[string]string{
		"pool=c": "the pools are a", "pool=a " + anyPool: "exclude each other", "poolSelector=media=ssd": "matches no pool", "poolSelector=a=b=c": "is not a selector",
	} {
		r.refuses(request("v", parameters), codes.InvalidArgument, text)
	}
	if n := s.cluster.Count(fakekube.Leases); n != 0 {
		t.Errorf("%d Leases remain", n)
	}
}

func TestTwoRoutersGiveEachNameOneVolume(t *testing.T) {
	s, a, b := twoHosts(t)
	routers, onA := []client{s.startRouter(), s.startRouter()}, map[bool]int{}
	for i := range 30 {
		name := fmt.Sprint("v", i)
		var calls sync.WaitGroup
		for _, r := range routers {
			calls.Go(func() { _, _ = r.CreateVolume(t.Context(), request(name, anyPool)) }) // one can be ABORTED
		}
		calls.Wait()
		if onA[a.has(name)]++; a.has(name) == b.has(name) {
			t.Errorf("%s is on both hosts or on neither: %v", name, a.has(name))
		}
	}
	if len(onA) != 2 {
		t.Error("all volumes are on one host")
	}
}

func TestAPoolThatHasJustFilledUpIsPassedOver(t *testing.T) {
	s, a, b := twoHosts(t)
	r := s.startRouter()
	a.driver.Storage.Pool.Resize(volumeBytes / 2)
	r.alwaysChooses(anyPool+" thin=false", "b")
	b.driver.Storage.Pool.Resize(volumeBytes / 2)
	r.refuses(request("v", anyPool+" thin=false"), codes.ResourceExhausted, "")
	if n := s.cluster.Count(fakekube.Leases); n != 0 {
		t.Errorf("%d Leases remain", n)
	}
}

func TestAPersistentVolumeReplacesItsLease(t *testing.T) {
	s, a, _ := twoHosts(t)
	r := s.startRouter()
	r.creates(request("v", "pool=b"), "b")
	s.cluster.Put(fakekube.Volumes, "v", map[string]any{"csi": pairs("volumeHandle=b/v driver=" + inprocess.DriverName)})
	if r.creates(request("v", "poolSelector=name=a"), "b"); a.has("v") || s.cluster.Count(fakekube.Leases) > 0 {
		t.Error("the name has two volumes, or a Lease for the wrong pool")
	}
}

func TestNothingIsPlacedWithoutALease(t *testing.T) {
	s, a, b := twoHosts(t)
	s.Config.Kubeconfig = fakekube.Kubeconfig(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	r := s.startRouter()
	if r.refuses(request("v", anyPool), codes.Unavailable, "apply Tarn's chart"); a.has("v") || b.has("v") {
		t.Error("the volume exists")
	}
	r.creates(request("v", "pool=b"), "b")
}

func TestACordonStopsOnlyNewVolumes(t *testing.T) {
	s, _, _ := twoHosts(t)
	named, selected := request("named", "pool=a"), request("selected", "poolSelector=name=a")
	var r client
	for _, s.Pool("a").Cordoned = range []bool{false, true} {
		r = s.startRouter()
		r.creates(named, "a")
		r.creates(selected, "a")
	}
	r.refuses(request("new", "pool=a"), codes.ResourceExhausted, "cordoned")
	r.alwaysChooses(anyPool, "b")
	if free := r.capacity("pool=a", "").GetAvailableCapacity(); free != 0 {
		t.Errorf("the pool offers %d bytes", free)
	}
	must(t, r.remove("a/named"))
}

func zone(name string) *csi.Topology {
	if name == "" {
		return nil
	}
	return &csi.Topology{Segments: map[string]string{volume.ZoneKey: name}}
}

func TestZonesBecomeTopology(t *testing.T) {
	s, _, _ := twoHosts(t)
	s.Pool("a").Zone, s.Pool("b").Zone = "east", "west"
	r := s.startRouter()
	west := []*csi.Topology{zone("west")}
	for i := range 20 {
		req := request(fmt.Sprint("v", i), anyPool)
		req.AccessibilityRequirements = []*csi.TopologyRequirement{{Requisite: west}, {Requisite: append(west, zone("east")), Preferred: west}}[i%2]
		if got := r.creates(req, "b").GetAccessibleTopology(); len(got) != 1 || got[0].GetSegments()[volume.ZoneKey] != "west" {
			t.Fatalf("the topology is %v", got)
		}
	}
	req := request("elsewhere", "pool=a")
	req.AccessibilityRequirements = &csi.TopologyRequirement{Requisite: west}
	r.refuses(req, codes.ResourceExhausted, "is in zone east")
}

func (c client) capacity(parameters, inZone string) *csi.GetCapacityResponse {
	c.t.Helper()
	answer, err := c.GetCapacity(c.t.Context(), &csi.GetCapacityRequest{Parameters: pairs("protocol=nfs " + parameters), AccessibleTopology: zone(inZone)})
	must(c.t, err)
	return answer
}

func TestCapacityAddsThePoolsThatCouldTakeAVolume(t *testing.T) {
	s, a, _ := twoHosts(t)
	a.driver.Storage.Pool.Resize(8 << 30)
	s.Pool("b").Zone = "west"
	r := s.startRouter()
	small, large := r.capacity("pool=a", "").GetAvailableCapacity(), r.capacity("pool=b", "").GetAvailableCapacity()
	want := func(inZone string, free, largest int64) {
		t.Helper()
		if got := r.capacity(anyPool, inZone); small == 0 || got.GetAvailableCapacity() != free || got.GetMaximumVolumeSize().GetValue() != largest {
			t.Errorf("zone %q: got %v, want %d bytes, and %d in one pool", inZone, got, free, largest)
		}
	}
	want("", small+large, large)
	want("east", small, small)
	a.Stop()
	r.awaitAnswer("a/v", "is unavailable")
	want("west", large, large)
	want("east", 0, 0)
}

func TestClonesStayOnTheHostOfTheirSource(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.add("host-a", "a")
	near := s.add("host-b", "b", "c")
	s.Pool("a").Labels, s.Pool("c").Labels = pairs("far=yes slow=yes"), pairs("slow=yes")
	r := s.startRouter()
	r.creates(request("origin", "pool=b"), "b")
	_, err := r.CreateSnapshot(t.Context(), &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: "b/origin"})
	must(t, err)
	var late *csi.CreateVolumeRequest
	for i, source := range []*csi.VolumeContentSource{
		{Type: &csi.VolumeContentSource_Volume{Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: "b/origin"}}},
		{Type: &csi.VolumeContentSource_Snapshot{Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: "b/origin@s"}}},
	} {
		clone := func(name, parameters string) *csi.CreateVolumeRequest {
			req := request(fmt.Sprint(name, "-", i), parameters)
			req.VolumeContentSource = source
			return req
		}
		for n := range 6 {
			r.creates(clone(fmt.Sprint("linked", n), anyPool), "b")
		}
		r.creates(clone("full", "poolSelector=slow cloneMode=full"), "c")
		for _, parameters := range []string{"pool=a", "poolSelector=far", "pool=a cloneMode=full"} {
			r.refuses(clone("far", parameters), codes.InvalidArgument, "must stay on host host-b")
		}
		late = clone("late", "poolSelector=slow cloneMode=full")
	}
	near.Reports = near.Reports[:2] // only b
	near.Announce(directory.Online)
	r.awaitAnswer("c/v", "does not report it")
	r.refuses(late, codes.ResourceExhausted, "does not report it")
}

func TestAVolumeGoesToAHostThatCanServeIt(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.Config.MasterKeyFile = t.TempDir() + "/master.key"
	_, err := chap.CreateKey(s.Config.MasterKeyFile)
	must(t, err)
	plugin := fakekms.Start(t).Client(t, "local", time.Minute)
	a, b := s.addWith(func(p *inprocess.Parts) { p.KMS = kms.Clients{plugin} }, "host-a", "a"), s.add("host-b", "b")
	s.add("host-c", "c")
	a.Reports = a.Reports[:1] // only NFS
	a.Reports[0].Identity[config.IdentityKMS] = "local"
	for _, report := range b.Reports {
		report.Identity[config.IdentityMasterKey] = "another"
	}
	a.Announce(directory.Online)
	b.Announce(directory.Online)
	r := s.startRouter()
	r.alwaysChooses(anyPool+" encryption=on", "a")
	r.alwaysChooses(anyPool+" protocol=iscsi", "c")
	r.refuses(request("v", anyPool+" encryption=on kms=vault"), codes.ResourceExhausted, "lacks the KMS")
	r.refuses(request("v", anyPool+" backup=offsite"), codes.ResourceExhausted, "lacks the backup target")
}
