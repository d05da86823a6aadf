package node

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

// Unpublish unmounts the volume from the target path and removes the path if it is empty. It
// succeeds if the volume is not published there.
//
// If anything else is mounted at the path, it changes nothing and returns
// fault.Precondition.
func (s *Service) Unpublish(ctx context.Context, volumeID, targetPath string) error {
	known, err := checkTeardownRequest(volumeID, "target path", targetPath)
	if err != nil || !known {
		return err
	}
	return s.locked("NodeUnpublishVolume", volumeID, targetPath, s.volumeServer(volumeID)).Do(ctx, func(ctx context.Context) error {
		return s.unpublish(ctx, volumeID, targetPath)
	})
}

func (s *Service) unpublish(ctx context.Context, volumeID, targetPath string) error {
	rec, err := s.records.ReadPublish(volumeID, targetPath)
	if err != nil {
		return err
	}
	if at, err := s.records.ListStagesAt(targetPath); err != nil {
		return err
	} else if len(at) > 0 {
		return fault.New(fault.Precondition, "%s is the staging path of volume %s: unstage the volume instead of unpublishing it", targetPath, at[0].VolumeID)
	}
	mounts, err := s.mounter.At(ctx, targetPath)
	if err != nil {
		return err
	}
	if err := s.checkOwnMounts(volumeID, rec, mounts); err != nil {
		return err
	}
	if len(mounts) > 0 {
		if err := s.unmountTarget(ctx, volumeID, targetPath); err != nil {
			return err
		}
	}
	if err := s.removeTarget(targetPath); err != nil {
		return err
	}
	if rec == nil {
		return nil
	}
	if err := s.restoreDeviceWrites(ctx, rec); err != nil {
		return err
	}
	return s.records.RemovePublish(volumeID, targetPath)
}

// checkOwnMounts returns an error unless all the given mounts belong to the volume. If the
// volume's records are lost, ownership cannot be proven, so checkOwnMounts trusts that the
// orchestrator sent the right path. In that case it accepts any mount that this driver could
// have created, unless the mount belongs to another volume.
func (s *Service) checkOwnMounts(volumeID string, rec *stagerecord.Publish, mounts []mount.Info) error {
	if len(mounts) == 0 {
		return nil
	}
	staged, err := s.records.ListStages(volumeID)
	if err != nil {
		return err
	}
	for _, i := range slices.Backward(mounts) {
		switch {
		case fence.IsPlaceholder(i), rec != nil && s.isPublicationMount(i, rec):
		case slices.ContainsFunc(staged, func(st *stagerecord.Stage) bool { return s.isVolumeMount(i, st) || s.isVolumeDeviceBind(i, st) }):
		case rec == nil && len(staged) == 0:
			if _, err := s.recoverRecordAtTarget(volumeID, i); err != nil {
				return err
			}
		default:
			return foreignMountError(i, "which is not volume "+volumeID)
		}
	}
	return nil
}
