package router

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/inprocess"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

const gib = 1 << 30

// startZonedRouter puts pool a into the zone east, and pool b into west.
func (s *site) startZonedRouter() client {
	s.Pool("a").Zone, s.Pool("b").Zone = "east", "west"
	return s.startRouter()
}

// preferringA returns a request that allows both zones of startZonedRouter.
func preferringA(name, parameters string, bytes int64) *csi.CreateVolumeRequest {
	req, both := request(name, anyPool+" "+parameters), []*csi.Topology{zone("east"), zone("west")}
	req.CapacityRange.RequiredBytes, req.AccessibilityRequirements = bytes, &csi.TopologyRequirement{Requisite: both, Preferred: both}
	return req
}

// withTrashInA returns two pools of 10 GiB. Pool a gets 7 GiB of trash after the router has read its free space.
func withTrashInA(t *testing.T) (s *site, r client, a, b host) {
	s, a, b = twoHosts(t)
	a.driver.Storage.Pool.Resize(10 * gib)
	b.driver.Storage.Pool.Resize(10 * gib)
	r = s.startZonedRouter()
	r.creates(preferringA("old", "keepDeleted=24h", 8*gib), "a")
	must(t, a.driver.Storage.Pool.Write(storage.Parent+"/old", 7*gib))
	must(t, r.remove("a/old"))
	must(t, a.driver.Volumes.Reconcile(t.Context()))
	return s, r, a, b
}

func TestTheTrashIsEvictedOnlyIfNoPoolHasRoom(t *testing.T) {
	for _, isStale := range []bool{false, true} {
		t.Run(fmt.Sprint(isStale), func(t *testing.T) {
			s, r, _, _ := withTrashInA(t)
			if !isStale {
				r = s.startRouter()
			}
			r.creates(preferringA("thick", "thin=false", 5*gib), "b")
			r.creates(preferringA("thin", "", 4*gib), "b")
			r.creates(preferringA("into-headroom", "thin=false", 5*gib/2), "b")
			r.creates(preferringA("small", "thin=false", gib), "a")
			r.creates(preferringA("last", "thin=false", 5*gib), "a")
		})
	}
}

func TestABurstOfClaimsSparesTheTrash(t *testing.T) {
	_, r, a, _ := withTrashInA(t)
	var calls sync.WaitGroup
	for i := range 6 {
		calls.Go(func() {
			_, err := r.CreateVolume(t.Context(), preferringA(fmt.Sprint("v", i), "thin=false", 3*gib/2))
			wantError(t, err, codes.OK, "")
		})
	}
	calls.Wait()
	must(t, a.driver.Volumes.Reconcile(t.Context()))
	if trash := a.driver.Volumes.Trash().State(a.driver.Volumes.Pools().Find("a")); trash.Volumes != 1 {
		t.Errorf("the trash is %+v", trash)
	}
}

func TestAThinVolumeAvoidsAFullPool(t *testing.T) {
	s, a, b := twoHosts(t)
	a.driver.Storage.Pool.Resize(8 << 20)
	b.driver.Storage.Pool.Resize(64 * gib)
	r := s.startZonedRouter()
	for _, bytes := range []int64{0, volumeBytes, 1000 * gib} {
		r.creates(preferringA(fmt.Sprint("v", bytes), "", bytes), "b")
	}
	if got := r.capacity(anyPool+" protocol=iscsi fsType=xfs thin=false", "east"); got.GetAvailableCapacity() != 0 {
		t.Errorf("a pool without room for XFS offers %v", got)
	}
}

func TestAFullCopyLeavesTheFullPoolOfItsSource(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	h := s.add("host", "a", "b")
	s.startRouter().creates(request("origin", ""), "a")
	must(t, h.driver.Storage.Pool.Put(storage.Parent, "quota", fmt.Sprint(8<<20)))
	s.startRouter().creates(fullCopy("copy", anyPool), "b")
}

// offersNothing expects that pool a has no capacity for a class.
func (c client) offersNothing(parameters string) {
	c.t.Helper()
	for _, choice := range []string{"pool=a ", "poolSelector=name=a "} {
		if got := c.capacity(choice+parameters, ""); got.GetAvailableCapacity() != 0 {
			c.t.Errorf("%s%s offers %v", choice, parameters, got)
		}
	}
}

func TestAPoolWithAnUnusableParentDoesNotCount(t *testing.T) {
	for property, value := range pairs("readonly=on zoned=on mountpoint=none") {
		t.Run(property, func(t *testing.T) {
			s, a, _ := twoHosts(t)
			must(t, a.driver.Storage.Pool.Put(storage.Parent, property, value))
			r := s.startZonedRouter()
			r.offersNothing("")
			r.creates(preferringA("v", "", volumeBytes), "b")
			if property != "readonly" {
				r.creates(preferringA("disk", "protocol=iscsi", volumeBytes), "a")
			}
		})
	}
}

func TestAPoolWhoseKMSIsDownDoesNotCount(t *testing.T) {
	t.Parallel()
	s, server := newSite(t), fakekms.Start(t)
	plugin := server.Client(t, "local", time.Second)
	a := s.addWith(func(p *inprocess.Parts) { p.KMS = kms.Clients{plugin} }, "host-a", "a")
	a.Reports[0].Identity[config.IdentityKMS], a.Reports[1].Identity[config.IdentityKMS] = "local", "local"
	a.Announce(directory.Online)
	s.Pool("a").Labels = pairs("name=a")
	server.Stop()
	if _, err := plugin.Refresh(t.Context()); err == nil {
		t.Fatal("the KMS still answers")
	}
	r := s.startRouter()
	r.offersNothing("encryption=on")
	r.refuses(request("v", anyPool+" encryption=on"), codes.ResourceExhausted, "KMS")
	r.creates(request("v", anyPool), "a")
}

func TestAHostWithSeveralKMSNeedsTheParameter(t *testing.T) {
	s, a, _ := twoHosts(t)
	a.Reports[0].Identity[config.IdentityKMS], a.Reports[1].Identity[config.IdentityKMS] = "local,vault", "local,vault"
	a.Announce(directory.Online)
	s.Pool("a").Labels = pairs("name=a")
	r := s.startRouter()
	r.offersNothing("encryption=on")
	r.refuses(request("v", "poolSelector=name=a encryption=on"), codes.InvalidArgument, "parameter kms")
}

func TestAVolumeFromTheTrashHasTheZoneOfItsPool(t *testing.T) {
	_, _, a, _ := withTrashInA(t)
	bin := a.driver.Volumes.Trash()
	entry, err := bin.List(t.Context()).Find("a/old")
	must(t, err)
	restored, err := bin.Restore(t.Context(), entry)
	if err != nil || restored.Volume.Zone != "east" {
		t.Errorf("got %+v, %v", restored, err)
	}
}

func TestANamedPoolOffersOnlyUsableSpace(t *testing.T) {
	s, a, _ := twoHosts(t)
	r := s.startRouter()
	r.offersNothing("encryption=on")
	_, err := r.GetCapacity(t.Context(), &csi.GetCapacityRequest{Parameters: pairs("thin=perhaps")})
	wantError(t, err, codes.InvalidArgument, "thin")
	a.driver.Storage.Pool.SuspendRefusing()
	defer a.driver.Storage.Pool.Resume()
	if got := r.capacity("pool=a", ""); got.GetAvailableCapacity() != 0 {
		t.Errorf("a suspended pool offers %v", got)
	}
}

func TestPrintedPersistentVolumesHaveTheZoneOfTheirPool(t *testing.T) {
	const affinity = `
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions:
            - key: topology.kubernetes.io/zone
              operator: In
              values:
                - east
`
	s, a, _ := twoHosts(t)
	for _, s.Pool("a").Zone = range []string{"", "east", ""} {
		r := s.startRouter()
		r.creates(request("v", ""), "a")
		r.stop()
		list, _, err := a.driver.Volumes.NewFinder(nil).ListRecoverable(t.Context())
		must(t, err)
		objects, _ := kube.PersistentVolumes(inprocess.DriverName, list, nil)
		var out strings.Builder
		must(t, kube.WriteManifests(&out, objects))
		if want := s.Pool("a").Zone != ""; strings.Contains(out.String(), affinity) != want || strings.Contains(out.String(), "nodeAffinity") != want {
			t.Errorf("zone %q gives:\n%s", s.Pool("a").Zone, out.String())
		}
	}
}
