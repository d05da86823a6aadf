package node

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/mount"
	"github.com/tarn-csi/tarn/pkg/node/record"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
)

// Staged gives background work access to the staged volumes. It implements trim.Node.
type Staged struct{ s *Service }

// Staged returns the view of the staged volumes.
func (s *Service) Staged() Staged { return Staged{s} }

// Stages returns the stage records of all volumes.
func (v Staged) Stages() ([]*record.Stage, error) { return v.s.records.ListStages("") }

// LockStagingPath returns a Runner that locks only the staging path. A call that needs the path
// waits briefly instead of failing.
func (v Staged) LockStagingPath(what string, stage *record.Stage) op.Runner {
	return v.s.operations.Runner(op.Spec{
		What: what, Keys: []string{pathKey(stage.StagingPath)}, Group: what, Wait: sweep.LockWait, Background: true,
	})
}

// StagedMount returns the mount of a volume's disk at its staging path.
func (v Staged) StagedMount(ctx context.Context, stage *record.Stage) (mount.Info, error) {
	found, err := v.s.findMountedVolume(ctx, stage.VolumeID, stage.StagingPath)
	if err != nil {
		return mount.Info{}, err
	}
	a, err := v.s.attacher(found.record.Protocol)
	if err != nil {
		return mount.Info{}, err
	}
	return found.mount, a.Reachable(ctx, found.record.Target)
}
