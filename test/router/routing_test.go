package router

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	commands "github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
)

func TestADeadHostAffectsOnlyItsPoolsAndCompleteLists(t *testing.T) {
	s, a, b := twoHosts(t)
	running := s.startRouter()
	running.creates(request("v", "poolSelector=name=a"), "a")
	a.Stop()
	running.awaitAnswer("a/v", "is unavailable")
	for _, r := range []client{running, s.startRouter()} {
		r.alwaysChooses(anyPool, "b")
		r.refuses(request("v", anyPool), codes.Unavailable, `pool "a"`)
		wantError(t, r.remove("a/v"), codes.Unavailable, a.Address)
		_, err := r.ListVolumes(t.Context(), &csi.ListVolumesRequest{})
		wantError(t, err, codes.Unavailable, "cannot complete the list")
		_, err = r.ListSnapshots(t.Context(), &csi.ListSnapshotsRequest{SnapshotId: "b/v@s"})
		must(t, err)
	}
	if b.has("v") {
		t.Error("a retry has created a second volume")
	}
}

func TestOnlyARetiredPoolCountsAsGone(t *testing.T) {
	s, _, b := twoHosts(t)
	s.startRouter().creates(request("v", "poolSelector=name=b"), "b")
	s.Config.Routing.Pools = s.Config.Routing.Pools[:1]
	for _, want := range []codes.Code{codes.Unavailable, codes.OK} {
		r := s.startRouter()
		if want == codes.OK {
			r.refuses(request("v", anyPool), codes.FailedPrecondition, "recreate the claim")
		}
		_, unpublishErr := r.ControllerUnpublishVolume(t.Context(), &csi.ControllerUnpublishVolumeRequest{VolumeId: "b/v"})
		_, snapshotErr := r.DeleteSnapshot(t.Context(), &csi.DeleteSnapshotRequest{SnapshotId: "b/v@s"})
		for _, err := range []error{r.remove("b/v"), unpublishErr, snapshotErr} {
			wantError(t, err, want, map[codes.Code]string{codes.Unavailable: "add it to hosts"}[want])
		}
		s.Config.RetiredPools = []string{"b"}
	}
	if !b.has("v") {
		t.Error("the volume is deleted")
	}
}

func TestCallsFollowAPoolButNotIntoAConflict(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	first, second := s.add("first", "tank"), s.add("second", "tank")
	second.Announce(directory.Exported)
	r := s.startRouter()
	r.creates(request("v", ""), "tank")
	first.Announce(directory.Draining)
	r.awaitAnswer("tank/v", "draining on first")
	second.Announce(directory.Online)
	r.awaitAnswer("tank/v", "NotFound")
	r.creates(request("v", ""), "tank")
	first.Announce(directory.Online)
	r.awaitAnswer("tank/v", "both serve it")
	if wantError(t, r.remove("tank/v"), codes.Unavailable, "both serve it"); !first.has("v") || !second.has("v") {
		t.Error("a volume is deleted")
	}
}

func TestPagesSpanPoolsAndHosts(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.add("host-a", "z", "a")
	s.add("host-b", "empty", "a-1")
	r := s.startRouter()
	want := []string{"a-1/u", "a-1/v", "a/w", "a/x", "a/y", "z/t"} // '-' sorts before '/'
	for _, id := range want {
		pool, name, _ := strings.Cut(id, "/")
		r.creates(request(name, "pool="+pool), pool)
		_, err := r.CreateSnapshot(t.Context(), &csi.CreateSnapshotRequest{Name: name, SourceVolumeId: id})
		must(t, err)
	}
	for limit := range int32(8) {
		var sources []string
		for token := ""; sources == nil || token != ""; {
			page, err := r.ListSnapshots(t.Context(), &csi.ListSnapshotsRequest{MaxEntries: limit, StartingToken: token})
			if token = page.GetNextToken(); len(page.GetEntries()) == 0 {
				t.Fatalf("a page is empty: %v", err)
			}
			for _, e := range page.GetEntries() {
				sources = append(sources, e.GetSnapshot().GetSourceVolumeId())
			}
		}
		if got := r.listAll(limit); !slices.Equal(got, want) || !slices.Equal(sources, want) {
			t.Errorf("pages of %d give the volumes %q, and snapshots of %q", limit, got, sources)
		}
	}
	_, err := r.ListVolumes(t.Context(), &csi.ListVolumesRequest{StartingToken: "gone/v"})
	wantError(t, err, codes.Aborted, "")
}

func TestAGroupSnapshotCoversOnePool(t *testing.T) {
	s, _, _ := twoHosts(t)
	r := s.startRouter()
	ids := []string{"a/u", "b/v", "b/w"}
	for _, id := range ids {
		r.creates(request(id[2:], "pool="+id[:1]), id[:1])
	}
	groups := csi.NewGroupControllerClient(r.conn)
	_, err := groups.CreateVolumeGroupSnapshot(t.Context(), &csi.CreateVolumeGroupSnapshotRequest{Name: "g", SourceVolumeIds: ids})
	wantError(t, err, codes.InvalidArgument, "pools a and b")
	made, err := groups.CreateVolumeGroupSnapshot(t.Context(), &csi.CreateVolumeGroupSnapshotRequest{Name: "g", SourceVolumeIds: ids[1:]})
	must(t, err)
	get := &csi.GetVolumeGroupSnapshotRequest{GroupSnapshotId: made.GetGroupSnapshot().GetGroupSnapshotId()}
	for _, member := range made.GetGroupSnapshot().GetSnapshots() {
		get.SnapshotIds = append(get.SnapshotIds, member.GetSnapshotId())
	}
	for _, want := range []codes.Code{codes.OK, codes.NotFound} {
		_, err = groups.GetVolumeGroupSnapshot(t.Context(), get)
		wantError(t, err, want, "")
		_, err = groups.DeleteVolumeGroupSnapshot(t.Context(), &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: get.GetGroupSnapshotId(), SnapshotIds: get.GetSnapshotIds()})
		must(t, err)
	}
}

// gRPC refuses a large response with RESOURCE_EXHAUSTED, which would look like a full pool.
func TestAFailureOfTheConnectionIsNeverFinal(t *testing.T) {
	s, a, _ := twoHosts(t)
	conn, err := link.Dial(a.CallAddress, s.Certificate(certs.Router).Client(a.CallAddress))
	must(t, err)
	defer conn.Close()
	_, err = csi.NewControllerClient(conn).CreateVolume(t.Context(), request("v", ""), grpc.MaxCallRecvMsgSize(1))
	if !errors.Is(err, fault.Unavailable) || !a.has("v") {
		t.Errorf("got %v, want UNAVAILABLE for a volume that exists", err)
	}
}

func TestCommandsNameAStandbyThatDoesNotAnswer(t *testing.T) {
	s, _, _ := twoHosts(t)
	standby := s.add("standby", "a")
	standby.Stop()
	var warnings strings.Builder
	c := s.Joined(t.TempDir())
	_, volumesErr := commands.OpenInventory(t.Context(), c, quiet.Logger(), &warnings)
	_, topErr := commands.OpenRates(t.Context(), c, quiet.Logger(), &warnings)
	must(t, errors.Join(volumesErr, topErr))
	if got := warnings.String(); strings.Count(got, standby.Address) != 2 || strings.Count(got, "\n") != 2 {
		t.Errorf("the two commands print:\n%s", got)
	}
}
