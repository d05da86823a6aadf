package node

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// mountDisk inspects an attached disk, formats or checks it if necessary, and mounts it at the
// staging path.
func (s *Service) mountDisk(ctx context.Context, stage *stageOp, d attach.Device) error {
	state, err := s.observeDisk(ctx, stage, d)
	if err != nil {
		return err
	}
	action, err := decideDisk(stage, state)
	if err != nil {
		return err
	}
	if action == shareFilesystem {
		err = s.mountAdditional(ctx, stage, d, *state.mounted)
	} else {
		err = s.mountFirst(ctx, stage, d, action, state.content)
	}
	if err != nil {
		return err
	}
	if err := s.rememberFormatted(stage); err != nil {
		return err
	}
	return s.initAndGrow(ctx, stage, d, state.content.Geometry)
}

// mountFirst prepares and mounts a filesystem that is not mounted on this node.
func (s *Service) mountFirst(ctx context.Context, stage *stageOp, d attach.Device, action diskAction, probed mount.Content) error {
	// Remove any copy-on-write overlay that remains from an earlier read-only mount. The overlay
	// keeps the disk busy, and its content may be outdated.
	if err := s.filesystems.RemoveOverlay(ctx, stage.Target.Serial); err != nil {
		return err
	}
	if action == formatBlank || action == formatAgain {
		isZeroed, err := s.takeZeroed(stage)
		if err != nil {
			return err
		}
		probed.Zeroed = isZeroed && action == formatBlank
	}
	if err := s.records.SaveStage(&stage.Stage); err != nil {
		return err
	}
	if action == readFilesystem {
		return s.mountReader(ctx, stage, d.Path)
	}
	if err := s.formatOrCheck(ctx, stage, d, action, probed); err != nil {
		return err
	}
	return s.mountSource(ctx, stage, d.Path)
}

// takeZeroed reports whether the disk still contains only zeros. It must precede the node's first write.
// It returns true at most once for a disk, because the orchestrator repeats the publish context after that write.
func (s *Service) takeZeroed(stage *stageOp) (bool, error) {
	if !stage.zeroed {
		return false, nil
	}
	return s.records.MarkBegun(stage.Target.Serial)
}

// mountAdditional mounts an already mounted filesystem at another staging path.
func (s *Service) mountAdditional(ctx context.Context, stage *stageOp, d attach.Device, i mount.Info) error {
	if err := s.records.SaveStage(&stage.Stage); err != nil {
		return err
	}
	if n := (deviceNumber{i.Major, i.Minor}); s.origin(n) != n {
		return s.mountSource(ctx, stage, i.Source) // the existing mount uses an overlay, so mount that overlay
	}
	return s.mountSource(ctx, stage, d.Path)
}

// formatOrCheck runs mkfs or fsck, and lets the tool finish even if ctx ends. If ctx has ended
// by the time the tool succeeds, formatOrCheck returns ctx.Err().
func (s *Service) formatOrCheck(ctx context.Context, stage *stageOp, d attach.Device, action diskAction, probed mount.Content) (err error) {
	longCtx, cancel := s.uninterrupted(ctx)
	defer cancel()
	if action == checkFilesystem {
		err = s.check(longCtx, stage, d.Path, probed)
	} else {
		err = s.format(longCtx, stage, d.Path, probed, action == formatAgain)
	}
	if err != nil {
		return err
	}
	return ctx.Err()
}

// isMarked reports whether the content has this disk's mark of an unfinished mkfs.
func (stage *stageOp) isMarked(c mount.Content) bool {
	return c.Mark != "" && c.Mark == stage.Target.Serial
}

func (s *Service) format(ctx context.Context, stage *stageOp, device string, probed mount.Content, overwrite bool) error {
	// Even a mark that is removed again takes a block, so the host would take a blank disk for a written one.
	if err := s.filesystems.RequireMkfs(stage.FSType); err != nil {
		return err
	}
	if err := s.filesystems.Mark(ctx, device, stage.Target.Serial); err != nil {
		return err
	}
	if err := s.filesystems.Format(ctx, device, stage.FSType, probed, overwrite); err != nil {
		return err
	}
	stage.formatted = true
	return s.filesystems.Unmark(ctx, device, stage.Target.Serial)
}

// check first removes the mark that a crash just after mkfs has left. Otherwise later damage would look like an unfinished mkfs.
func (s *Service) check(ctx context.Context, stage *stageOp, device string, probed mount.Content) error {
	if stage.isMarked(probed) {
		if err := s.filesystems.Unmark(ctx, device, stage.Target.Serial); err != nil {
			return err
		}
	}
	return s.filesystems.Check(ctx, device, stage.FSType)
}

// uninterruptedTimeout bounds the check of a large filesystem, which can take hours.
const uninterruptedTimeout = 4 * time.Hour

// uninterrupted returns a context for slow tools such as mkfs and fsck. The context is
// canceled when the driver stops, but not when the caller's request ends. Otherwise a slow
// fsck would be killed and restarted on every retry, and so would a slow mkfs.
//
// The volume stays locked until the tool exits. If the request has already ended at that
// point, Stage rolls back. The next Stage call finds a clean filesystem.
func (s *Service) uninterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := op.Uninterrupted(ctx, uninterruptedTimeout)
	stop := context.AfterFunc(s.stopping, cancel)
	return ctx, func() { stop(); cancel() }
}

// initAndGrow sets the owner and mode of a new filesystem's root directory. It also grows
// the filesystem if the disk is larger. These steps run whenever the volume is staged
// writable. If a crash interrupts them, the next node that stages the volume completes them.
// probed is the filesystem's geometry if this Stage call has probed it, and zero otherwise.
func (s *Service) initAndGrow(ctx context.Context, stage *stageOp, d attach.Device, probed mount.Geometry) error {
	if stage.ReadOnly || !volume.IsDiskFilesystem(stage.FSType) {
		return nil
	}
	if r := stage.root; r != nil {
		if err := s.filesystems.InitRoot(ctx, stage.StagingPath, r.UID, r.GID, r.Mode); err != nil {
			return err
		}
	}
	if stage.formatted || probed.FillsDevice() {
		return nil
	}
	return s.growAt(ctx, stage.VolumeID, d, stage.StagingPath, probed)
}

// maxFormatted limits the number of files in stagerecord.FormattedDir. A node is not notified when
// a volume is deleted, so without a limit the files of deleted volumes would accumulate.
const maxFormatted = 4096

// rememberFormatted marks the volume's disk as formatted, unless its publish context already
// forbids formatting.
func (s *Service) rememberFormatted(stage *stageOp) error {
	if stage.Kind() != volume.Disk || stage.format == volume.FormatNever {
		return nil
	}
	// Pruning lists thousands of files, so it runs only after a marker was added.
	if marked, err := s.records.WasFormatted(stage.Target.Serial); err != nil || marked {
		return err
	}
	if err := s.records.MarkFormatted(stage.Target.Serial); err != nil {
		return err
	}
	if err := s.records.PruneFormatted(maxFormatted); err != nil {
		s.log.WithError(err).Warn("cannot prune the list of formatted disks")
	}
	return nil
}
