package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Stage attaches the volume and mounts it at the staging path, formatting a blank disk
// first. A block volume is only attached. Stage creates a missing staging directory and
// never removes it.
//
// Stage is idempotent. After a failure it rolls back its changes, but keeps the volume
// attached if another staging path uses it. It replaces the mount and the attachment of an earlier publication.
//
// It returns fault.Exists if the path holds another volume, or this volume with different
// arguments. It returns fault.Precondition if the disk has unexpected content or the node is
// misconfigured. Errors from attaching and mounting are passed on.
func (s *Service) Stage(ctx context.Context, rec StageRequest) error {
	stage, err := s.newStageOp(&rec)
	if err != nil {
		return err
	}
	if err := s.severEnded(ctx, stage); err != nil {
		return err
	}
	return s.lockAndStage(ctx, stage)
}

func (s *Service) lockAndStage(ctx context.Context, stage *stageOp) error {
	locked := s.locked("NodeStageVolume", stage.VolumeID, stage.StagingPath, serverOf(stage.Target), sweep.LockKeys(stage.Target)...)
	return locked.Do(ctx, func(ctx context.Context) error {
		defer s.pathKeeper.Notify(&stage.Stage)
		if s.beforeStage != nil && !stage.Target.IsLocal() {
			stage.isolationGap = s.beforeStage(ctx, stage.Target)
		}
		err := s.whileGranted(ctx, &stage.Stage, func() error { return s.stage(ctx, stage) })
		if err == nil && stage.IsRenewing {
			stage.IsRenewing = false
			err = s.records.SaveStage(&stage.Stage)
		}
		return pendingIfRecorded(err, s.records.ReadStage, stage.VolumeID, stage.StagingPath)
	})
}

// BeforeStage makes Stage call f before it attaches a target. It must precede the first Stage.
// An error of f means that pods can reach the target's server. Stage then makes no new mount that needs the isolation.
func (s *Service) BeforeStage(f func(context.Context, attach.Target) error) { s.beforeStage = f }

// stage reads the state of the staging path, chooses an action and carries it out. After
// detachPrevious and probeMount, it chooses again from the updated state. Each of these two
// actions occurs at most once.
func (s *Service) stage(ctx context.Context, stage *stageOp) error {
	defer func() {
		if stage.located {
			s.directory.Release(stage.Pool())
		}
	}()
	found, err := s.records.ReadStage(stage.VolumeID, stage.StagingPath)
	if err != nil {
		return err
	}
	if found, err = s.replaceEnded(ctx, stage, found); err != nil {
		return err
	}
	if err := s.checkGeneration(ctx, found); err != nil {
		return err
	}
	if err := s.keepSecrets(stage); err != nil {
		return err
	}
	state, err := s.observePath(ctx, stage, found)
	for err == nil {
		var plan pathPlan
		if plan, err = decidePath(stage, state); err != nil {
			break
		}
		switch plan.action {
		case detachPrevious:
			if err = s.detachUnused(ctx, found); err == nil {
				state, err = s.observePath(ctx, stage, nil)
			}
		case probeMount:
			err = s.observeMount(ctx, stage, state)
		case attachOnly:
			return s.stageBlock(ctx, stage, found)
		case keepMount:
			return s.finishExistingStage(ctx, stage, state.device)
		case replaceMount:
			if err := s.unmountForRestage(ctx, stage, state, plan.why); err != nil {
				return err
			}
			return s.stageMount(ctx, stage)
		case newMount:
			return s.stageMount(ctx, stage)
		}
	}
	return err
}

func (s *Service) stageBlock(ctx context.Context, stage *stageOp, found *stagerecord.Stage) error {
	err := s.attachBlock(ctx, stage, found != nil && found.IsBlock() && found.Boot != "")
	// Roll back only if no earlier call staged the volume. A volume that was already staged
	// might be in use by a workload.
	if err != nil && found == nil {
		return s.rollBackStage(ctx, stage, err)
	}
	if err != nil && stage.Target.Pool != found.Target.Pool && found.IsSameVolume(&stage.Stage) {
		// The session from the earlier Stage call can still recover. Restore its target, so that
		// the record shows whether that session follows its pool.
		stage.Target = found.Target
		return errors.Join(err, s.records.SaveStage(&stage.Stage))
	}
	return err
}

// attachBlock attaches a raw disk. wasStaged is true if an earlier call has finished that.
func (s *Service) attachBlock(ctx context.Context, stage *stageOp, wasStaged bool) error {
	if err := s.route(ctx, stage); err != nil {
		return err
	}
	if _, err := s.takeZeroed(stage); err != nil {
		return err
	}
	if err := s.records.SaveStage(&stage.Stage); err != nil {
		return err
	}
	d, err := s.attacherOf(&stage.Stage).Attach(ctx, stage.Target, stage.credentials)
	if err != nil {
		return err
	}
	// With the mark of an unfinished mkfs, a later node would format the workload's raw data.
	if !wasStaged && !stage.noWrites {
		if err := s.filesystems.Unmark(ctx, d.Path, stage.Target.Serial); err != nil {
			return err
		}
	}
	s.setDevice(&stage.Stage, d)
	s.tuneDisk(&stage.Stage)
	return s.records.SaveStage(&stage.Stage)
}

func (s *Service) stageMount(ctx context.Context, stage *stageOp) error {
	if stage.needsIsolation && stage.isolationGap != nil {
		return fault.New(fault.Precondition, "cannot mount volume %s, because any pod of this node can read and write it while it is attached here: %v", stage.VolumeID, stage.isolationGap)
	}
	if err := s.attachAndMount(ctx, stage); err != nil {
		return s.rollBackStage(ctx, stage, err)
	}
	return nil
}

// attachAndMount saves the stage record, attaches the volume and mounts it.
func (s *Service) attachAndMount(ctx context.Context, stage *stageOp) error {
	if err := s.route(ctx, stage); err != nil {
		return err
	}
	if err := s.records.SaveStage(&stage.Stage); err != nil {
		return err
	}
	if err := s.ensureStagingDir(stage.StagingPath); err != nil {
		return err
	}
	d, err := s.attacherOf(&stage.Stage).Attach(ctx, stage.Target, stage.credentials)
	if err != nil {
		return err
	}
	s.setDevice(&stage.Stage, d)
	if stage.IsLocalDataset() {
		return s.mountDataset(ctx, stage)
	}
	if stage.Kind() == volume.Filesystem {
		return s.mountNFS(ctx, stage, d.Path)
	}
	s.tuneDisk(&stage.Stage) // before an overlay inherits the limits
	return s.mountDisk(ctx, stage, d)
}

// finishExistingStage runs the final steps of a stage for a volume that is already mounted.
func (s *Service) finishExistingStage(ctx context.Context, stage *stageOp, d attach.Device) error {
	if err := s.rememberFormatted(stage); err != nil {
		return err
	}
	if err := s.records.SaveStage(&stage.Stage); err != nil {
		return err
	}
	return s.initAndGrow(ctx, stage, d, mount.Geometry{})
}

// ensureStagingDir creates the staging directory if it is missing. The caller must ensure
// that nothing is mounted at path, because Lstat could hang on an unresponsive mount.
func (s *Service) ensureStagingDir(path string) error {
	st, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := s.disk.mkdir(path); err != nil {
			return fault.New(fault.Precondition, "cannot create the staging path: %w", err)
		}
		return nil
	case err != nil:
		return fault.New(fault.Precondition, "cannot use the staging path: %w", err)
	case !st.IsDir():
		return fault.New(fault.Precondition, "staging path %s is not a directory: remove it", path)
	}
	return nil
}

// rollBackStage undoes a failed stage and returns the error that caused the failure. If the
// rollback is incomplete, the stage record stays on disk so that Unstage can finish the
// cleanup.
func (s *Service) rollBackStage(ctx context.Context, stage *stageOp, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	if err := s.undoStage(ctx, stage); err != nil {
		// Return fault.Unavailable, so that the orchestrator knows that it must still call Unstage
		// to clean up.
		return fault.New(fault.Unavailable, "%w; rollback failed: %v: unstage the volume, or retry", cause, err)
	}
	return cause
}

func (s *Service) undoStage(ctx context.Context, stage *stageOp) error {
	mounts, err := s.stagedMounts(ctx, stage.StagingPath)
	if err != nil {
		return err
	}
	if len(mounts) == 0 || slices.ContainsFunc(mounts, func(i mount.Info) bool { return s.isVolumeMount(i, &stage.Stage) }) {
		if err := s.unmountStaged(ctx, stage.StagingPath, mounts); err != nil {
			return err
		}
	}
	if path, err := s.findOtherMount(ctx, &stage.Stage, true); err != nil {
		return err
	} else if path != "" {
		if other, err := s.findOtherStagingPath(ctx, &stage.Stage); err != nil || other == "" {
			// The volume is still published, although it is no longer staged anywhere. Do not detach it
			// or remove its stage record. A later Unstage call will do that.
			return err
		}
	}
	if err := s.detachUnused(ctx, &stage.Stage); err != nil || stage.IsRenewing {
		return err
	}
	return s.removeStage(&stage.Stage)
}

// detachUnused detaches the volume unless the volume is staged at another path. It returns
// an error if any other mount still uses the volume, because detaching would remove the disk
// of a mounted filesystem.
func (s *Service) detachUnused(ctx context.Context, rec *stagerecord.Stage) error {
	other, err := s.findOtherStagingPath(ctx, rec)
	if err != nil || other != "" {
		return err
	}
	if err := s.checkUnused(ctx, rec); err != nil {
		return err
	}
	a, err := s.attacher(rec)
	if err != nil {
		return err
	}
	if rec.Kind() == volume.Disk {
		if err := s.filesystems.RemoveOverlay(ctx, rec.Target.Serial); err != nil {
			return err
		}
	}
	return a.Detach(ctx, rec.Target)
}
