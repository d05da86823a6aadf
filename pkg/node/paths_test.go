package node

import (
	"context"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// halfConnected is an attacher whose disks lack one path.
type halfConnected struct {
	countingSeverer
	restore     func()
	unreachable error
}

func (h *halfConnected) MissingPaths(context.Context, attach.Target) ([]string, error) {
	return []string{"192.0.2.11:3260"}, nil
}

func (h *halfConnected) RestorePaths(context.Context, attach.Target) error {
	h.restore()
	return nil
}

func (h *halfConnected) Reachable(context.Context, attach.Target) error { return h.unreachable }

func stageHalfConnected(t *testing.T) (*env, *vol, *halfConnected, *stagerecord.Stage) {
	e := newEnv(t)
	v := e.disk("data", volume.Capability{Type: volume.Block, Mode: volume.SingleNodeWriter})
	v.context[volume.KeyMultipath] = "true"
	must(t, e.stage(v.stageRequest()))
	h := &halfConnected{restore: func() { t.Error("paths were restored") }}
	h.DiskAttacher, e.s.attachers[volume.ISCSI] = e.initiator(), h
	r, err := e.s.records.ReadStage(v.id, v.staging)
	must(t, err)
	return e, v, h, r
}

func TestMissingPathDegradesOnlyAWorkingDisk(t *testing.T) {
	e, v, h, _ := stageHalfConnected(t)
	for _, h.unreachable = range []error{nil, fault.New(fault.Unavailable, "lost")} {
		ofVolume, err := e.s.VolumeHealth(t.Context(), HealthRequest{VolumeID: v.id})
		must(t, err)
		ofNode, err := e.s.StorageHealth(t.Context())
		must(t, err)
		for _, list := range [][]volume.Condition{ofVolume, ofNode} {
			if len(list) != 1 || (list[0].Reason == "PathsMissing") != (h.unreachable == nil) {
				t.Errorf("with the error %v: %+v", h.unreachable, list)
			}
		}
	}
}

func TestUnstagedDiskGetsNoPath(t *testing.T) {
	e, v, _, r := stageHalfConnected(t)
	must(t, e.unstage(v, v.staging))
	must(t, e.s.Staged().RestorePaths(t.Context(), r))
}

func TestOutdatedDiskGetsNoPath(t *testing.T) {
	e, v, h, r := stageHalfConnected(t)
	var restores uint64 // a standby is promoted during the first
	e.s.generations = func(string) (uint64, uint64) { return restores, restores }
	h.restore = func() {
		if restores++; e.s.operations.IsLocked(v.id) {
			t.Error("the volume is locked, so calls must wait")
		}
	}
	for range 2 {
		must(t, e.s.Staged().RestorePaths(t.Context(), r))
	}
	if restores != 1 || h.calls != 1 {
		t.Errorf("restored %d times, and severed %d times", restores, h.calls)
	}
}
