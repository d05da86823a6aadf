//go:build guest

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// watchDaemon records the daemon's child processes until the test ends.
func watchDaemon(t *testing.T) *realdaemon.Children {
	t.Helper()
	// Until this module is loaded, the periodic health check runs modprobe.
	realhost.Sh(t, "modprobe", "nfsv4")
	watch := must[*realdaemon.Children](t, "watch the daemon")(realdaemon.WatchChildren(host.Daemon.PID()))
	t.Cleanup(func() { watch.Close() })
	return watch
}

// overBudget returns an error if an RPC started too many child processes.
func overBudget(rpc string, direct []string, most int) error {
	if len(direct) > most {
		return fmt.Errorf("%s started %d processes, of at most %d:\n\t%s", rpc, len(direct), most, strings.Join(direct, "\n\t"))
	}
	return nil
}

// Each controller RPC stays within its budget of child processes, as counted from the
// kernel's process events.
func TestProcessBudgets(t *testing.T) {
	watch := watchDaemon(t)
	measure := func(rpc string, most int, call func()) {
		t.Helper()
		direct, others, log := during(t, watch, call)
		most += byTheClock(log)
		t.Logf("%s: %d of %d processes: %s (started by them: %d)", rpc, len(direct), most, strings.Join(direct, "; "), len(others))
		if err := overBudget(rpc, direct, most); err != nil {
			t.Error(err)
		}
	}
	for _, k := range kinds {
		if k.name != "nfs" && k.name != "iscsi block" {
			continue
		}
		word := k.word()
		var l *testVolume
		measure(k.name+" CreateVolume", 1, func() { l = create(t, k, "budget-"+word) })
		measure(k.name+" ControllerPublishVolume", 1, l.publish)
		measure(k.name+" ListVolumes", 1, func() {
			must[*csiv0.ListVolumesResponse](t, "ListVolumes")(controllerV0().ListVolumes(deadline(t), &csiv0.ListVolumesRequest{}))
		})
		measure(k.name+" ControllerUnpublishVolume", 1, l.unpublish)
		var snapshot string
		measure(k.name+" CreateSnapshot", 1, func() {
			snapshot = must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(controllerV1().CreateSnapshot(deadline(t),
				&csi.CreateSnapshotRequest{Name: "budget-" + word, SourceVolumeId: l.id})).GetSnapshot().GetSnapshotId()
		})
		deleteSnapshot := func() {
			must[*csi.DeleteSnapshotResponse](t, "DeleteSnapshot")(controllerV1().DeleteSnapshot(deadline(t), &csi.DeleteSnapshotRequest{SnapshotId: snapshot}))
		}
		var restored, cloned *testVolume
		measure(k.name+" CreateVolume from a snapshot", 1, func() {
			restored = createV1(t, k, "budget-r-"+word, 2*k.sizeBytes, fromSnapshot(snapshot), nil)
		})
		measure(k.name+" CreateVolume from a volume", 3, func() {
			cloned = createV1(t, k, "budget-c-"+word, k.sizeBytes, fromVolume(l.id), nil)
		})
		measure(k.name+" ListSnapshots", 1, func() {
			must[*csi.ListSnapshotsResponse](t, "ListSnapshots")(controllerV1().ListSnapshots(deadline(t), &csi.ListSnapshotsRequest{}))
		})
		measure(k.name+" ControllerExpandVolume", 1, func() {
			must[*csi.ControllerExpandVolumeResponse](t, "ControllerExpandVolume")(controllerV1().ControllerExpandVolume(deadline(t),
				&csi.ControllerExpandVolumeRequest{VolumeId: l.id, CapacityRange: &csi.CapacityRange{RequiredBytes: 3 * k.sizeBytes}}))
		})
		measure(k.name+" DeleteSnapshot with a clone", 2, deleteSnapshot)
		measure(k.name+" DeleteVolume of a clone", 1, restored.remove)
		measure(k.name+" DeleteVolume of the last clone but one", 1, cloned.remove)
		measure(k.name+" DeleteVolume", 1, l.remove)

		l = create(t, k, "budget-"+word)
		measure(k.name+" CreateSnapshot again", 1, func() {
			snapshot = must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(controllerV1().CreateSnapshot(deadline(t),
				&csi.CreateSnapshotRequest{Name: "budget-" + word, SourceVolumeId: l.id})).GetSnapshot().GetSnapshotId()
		})
		measure(k.name+" DeleteVolume with a snapshot", 2, l.remove)
		measure(k.name+" DeleteSnapshot, the last of a deleted volume", 2, deleteSnapshot)
	}
}

// The budget check detects one extra process.
func TestBudgetSeesAnExtraChild(t *testing.T) {
	watch := watchDaemon(t)
	capacity := func() {
		must[*csiv0.GetCapacityResponse](t, "GetCapacity")(controllerV0().GetCapacity(deadline(t), &csiv0.GetCapacityRequest{}))
	}
	capacity()
	direct, _, err := watch.Take(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(direct) != 1 {
		t.Fatalf("GetCapacity started %q, want one process", direct)
	}
	capacity()
	capacity()
	direct, _, err = watch.Take(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if overBudget("GetCapacity", direct, 1) == nil {
		t.Fatalf("two processes pass for one: %q", direct)
	}
}
