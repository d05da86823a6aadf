package node

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// unstageSweepTimeout limits the time that Unstage spends removing orphaned sessions when it
// finds no record and no mount. The timeout is short, so that the sessions of unrelated
// volumes cannot delay Unstage for long.
const unstageSweepTimeout = 5 * time.Second

// Unstage unmounts the volume from the staging path. It then detaches the volume, unless the
// volume is staged at another path. Unstage works even if the device has failed or the stage
// record is lost. It does not remove the staging directory, which belongs to the
// orchestrator. Unstaging a volume that is not staged at the path succeeds.
//
// If the volume is still published, or if the mount cannot be identified as this volume,
// Unstage unmounts nothing and returns fault.Precondition.
func (s *Service) Unstage(ctx context.Context, volumeID, stagingPath string) error {
	known, err := checkTeardownRequest(volumeID, "staging path", stagingPath)
	if err != nil || !known {
		return err
	}
	return s.locked("NodeUnstageVolume", volumeID, stagingPath, s.volumeServer(volumeID)).Do(ctx, func(ctx context.Context) error {
		return s.unstage(ctx, volumeID, stagingPath)
	})
}

// checkTeardownRequest validates the arguments of Unstage and Unpublish. It returns false if
// the volume ID does not have this driver's format. Such a volume was never staged or
// published here, so the caller has nothing to undo.
func checkTeardownRequest(volumeID, what, path string) (known bool, err error) {
	if _, err := volume.ParseID(volumeID); err != nil && volumeID == "" {
		return false, err
	} else if err != nil {
		return false, CheckPath(what, path)
	}
	return true, CheckPath(what, path)
}

func (s *Service) unstage(ctx context.Context, volumeID, stagingPath string) error {
	rec, err := s.records.ReadStage(volumeID, stagingPath)
	if err != nil {
		return err
	}
	mounts, err := s.stagedMounts(ctx, stagingPath)
	if err != nil {
		return err
	}
	switch {
	case rec == nil && len(mounts) == 0:
		// A block volume whose record is lost may still have a session, so sweep for orphans. If
		// this fails or times out, the periodic sweep retries and logs the error.
		ctx, cancel := context.WithTimeout(ctx, unstageSweepTimeout)
		defer cancel()
		_ = s.sweeper.Sweep(ctx)
		return s.unmountStaged(ctx, stagingPath, nil)
	case rec == nil && fence.IsPlaceholder(mounts[len(mounts)-1]):
		return s.unmountStaged(ctx, stagingPath, mounts)
	case rec == nil:
		// The stage record is lost. Rebuild it from the mount and save it before unmounting.
		// Otherwise, if the daemon crashed after the unmount, a retry would not know which target to
		// detach.
		top := mounts[len(mounts)-1]
		if rec, err = s.recoverRecord(volumeID, stagingPath, top, deviceNumber{top.Major, top.Minor}); err != nil {
			return err
		}
		if err := s.records.SaveStage(rec); err != nil {
			return err
		}
	}
	if err := s.checkStagedMounts(rec, mounts); err != nil {
		return err
	}
	other, err := s.findOtherStagingPath(ctx, rec)
	if err != nil {
		return err
	}
	if other == "" {
		if err := s.checkUnused(ctx, rec); err != nil {
			return err
		}
	}
	if err := s.unmountStaged(ctx, stagingPath, mounts); err != nil {
		return err
	}
	if other == "" {
		if err := s.detachUnused(ctx, rec); err != nil {
			return err
		}
		if err := s.removeStalePublishRecords(ctx, volumeID); err != nil {
			return err
		}
	}
	return s.removeStage(rec)
}

// checkStagedMounts returns an error unless all mounts at a staging path belong to the volume.
func (s *Service) checkStagedMounts(rec *stagerecord.Stage, mounts []mount.Info) error {
	for _, i := range mounts {
		if !s.isVolumeMount(i, rec) && !fence.IsPlaceholder(i) {
			return foreignMountError(i, "which is not volume "+rec.VolumeID)
		}
	}
	return nil
}

// checkUnused returns an error if the volume is mounted anywhere but at its staging path.
func (s *Service) checkUnused(ctx context.Context, rec *stagerecord.Stage) error {
	if s.hasLostGrant(ctx, rec) { // the dataset's own mount point may have changed since
		return nil
	}
	path, err := s.findOtherMount(ctx, rec, true)
	if err == nil && path != "" {
		err = fault.New(fault.Precondition, "volume %s is still in use at %s: unpublish it there first, or unmount it if you have mounted it by hand", rec.VolumeID, path)
	}
	return err
}

// unmount removes all mounts at path and verifies the result in the mount table.
func (s *Service) unmount(ctx context.Context, path string) error {
	if err := s.mounter.Unmount(ctx, path); err != nil {
		return err
	}
	left, err := s.mounter.At(ctx, path)
	if err == nil && len(left) > 0 {
		err = fault.New(fault.Unavailable, "%s is still mounted although umount reported success: retry", path)
	}
	return err
}

// removeStalePublishRecords removes the volume's publish records that have no mount.
func (s *Service) removeStalePublishRecords(ctx context.Context, volumeID string) error {
	all, err := s.records.ListPublishes(volumeID)
	if err != nil {
		return err
	}
	for _, p := range all {
		var mounts []mount.Info
		if mounts, err = s.mounter.At(ctx, p.TargetPath); err != nil {
			return err
		}
		if len(mounts) == 0 {
			if err := s.records.RemovePublish(volumeID, p.TargetPath); err != nil {
				return err
			}
		}
	}
	return nil
}
