package node

import (
	"context"
	"errors"
	"slices"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
)

// UnmountDead removes each staging mount that no pod uses, and whose root is stale or fails. The next Stage or Publish call
// mounts the volume again. It starts no process while each staged filesystem has a pod.
//
// The kubelet examines the staging path before it calls Stage, and gives up if that fails (MountDevice in
// pkg/volume/csi/csi_attacher.go). So after a restart of the kubelet, no call would ever replace such a mount.
func (v Staged) UnmountDead(ctx context.Context) error {
	stages, err := v.Stages()
	stages = slices.DeleteFunc(stages, func(r *stagerecord.Stage) bool { return r.IsBlock() || r.Target.IsLocal() })
	if err != nil || len(stages) == 0 {
		return err
	}
	table, err := v.s.mounter.Mounts(ctx)
	if err != nil {
		return err
	}
	published, err := v.s.records.ListPublishes("")
	if err != nil {
		return err
	}
	hasPod := map[string]bool{}
	for _, p := range published {
		hasPod[p.VolumeID] = hasPod[p.VolumeID] || len(mount.MountsAt(table, p.TargetPath)) > 0
	}
	for _, r := range stages {
		if !hasPod[r.VolumeID] && len(mount.MountsAt(table, r.StagingPath)) > 0 && v.s.isDead(ctx, r) {
			err = errors.Join(err, v.s.unmountDead(ctx, r.VolumeID, r.StagingPath))
		}
	}
	return err
}

// isDead returns false for a mount whose server does not respond.
func (s *Service) isDead(ctx context.Context, r *stagerecord.Stage) bool {
	_, err := s.probeMount(ctx, serverOf(r.Target), r.StagingPath)
	return errors.Is(err, unix.ESTALE) || errors.Is(err, unix.EIO)
}

// unmountDead checks the mount again under the volume's lock, because a call may have replaced it.
func (s *Service) unmountDead(ctx context.Context, volumeID, stagingPath string) error {
	spec := op.Spec{
		What: "unmount a dead stage", Keys: []string{volumeID, pathKey(stagingPath)}, Group: "dead stages",
		Timeout: rollbackTimeout, Wait: sweep.LockWait, Background: true,
	}
	err := s.operations.Do(ctx, spec, func(ctx context.Context) error {
		r, err := s.records.ReadStage(volumeID, stagingPath)
		if err != nil || r == nil || !s.isDead(ctx, r) {
			return err
		}
		mounts, err := s.stagedMounts(ctx, stagingPath)
		if err != nil {
			return err
		}
		if err := s.checkStagedMounts(r, mounts); err != nil {
			return err
		}
		r.IsRenewing = true
		if err := s.records.SaveStage(r); err != nil {
			return err
		}
		s.log.WithFields(logrus.Fields{"volume": volumeID, "staging": stagingPath}).Warn("unmounting a dead staging mount")
		return s.unmountStaged(ctx, stagingPath, mounts)
	})
	if errors.Is(err, fault.Busy) {
		return nil // the next pass tries again
	}
	return err
}
