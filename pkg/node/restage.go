package node

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// unmountForRestage removes an unusable staging mount, so that the volume can be mounted
// again. It fails if an iSCSI volume is still mounted at another path. Remounting would not
// help in that case, because all mounts of a disk share the same broken filesystem state.
func (s *Service) unmountForRestage(ctx context.Context, stage *stageOp, state *pathState, why string) error {
	if stage.Kind() == volume.Disk {
		for _, r := range []*stagerecord.Stage{&stage.Stage, &state.before} {
			path, err := s.findOtherMount(ctx, r, false)
			if err != nil {
				return err
			}
			if path != "" {
				return fault.New(fault.Precondition, "volume %s at %s must be remounted because %s, but it is still mounted at %s: unpublish and unstage it there first",
					stage.VolumeID, stage.StagingPath, why, path)
			}
		}
	}
	if err := s.unmountStaged(ctx, stage.StagingPath, []mount.Info{state.mounts[len(state.mounts)-1].Info}); err != nil {
		return err
	}
	s.log.WithFields(map[string]any{"volume": stage.VolumeID, "staging": stage.StagingPath, "reason": why}).Warn("remounting staged volume")
	return nil
}
