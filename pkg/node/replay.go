package node

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// mountSource mounts an export, a disk or an overlay at the staging path.
func (s *Service) mountSource(ctx context.Context, stage *stageOp, source string) error {
	options, sensitive := s.mountOptions(stage)
	mounted, err := s.mounter.Mount(ctx, source, stage.StagingPath, stage.FSType, options, sensitive)
	if err == nil && stage.Kind() == volume.Filesystem {
		s.tune(deviceOf(&stage.Stage, mounted.Major, mounted.Minor))
	}
	return err
}

// mountReader mounts a disk that this node must not write to.
//
// After a crash, or in a snapshot of a mounted volume, some fsynced files may exist only in
// the journal. The kernel must replay that journal, so it refuses to mount a write-protected
// disk. In that case mountReader mounts a local copy-on-write overlay of the disk. The
// replay writes only to the overlay, so many nodes can mount the disk at the same time.
//
// A disk without write protection is always mounted through an overlay, because even a
// read-only mount can write to the disk.
func (s *Service) mountReader(ctx context.Context, stage *stageOp, device string) error {
	var refused error
	if stage.WriteProtected {
		refused = s.mountSource(ctx, stage, device)
		if refused == nil || ctx.Err() != nil {
			return refused
		}
	}
	overlay, err := s.filesystems.Overlay(ctx, stage.Target.Serial, device, s.records.Dir)
	if err != nil {
		if ctx.Err() != nil || errors.Is(err, fault.Unavailable) {
			return err
		}
		return fault.New(fault.Precondition,
			"cannot replay the journal of read-only volume %s on this node, which needs dmsetup and the kernel modules dm_snapshot and loop: install them, or stage the volume writable once: %v",
			stage.VolumeID, errors.Join(err, refused))
	}
	// Let the mount finish even if the request times out. Otherwise a slow journal replay would
	// restart on every retry and never complete.
	longCtx, cancel := s.uninterrupted(ctx)
	defer cancel()
	if err := s.mountSource(longCtx, stage, overlay); err != nil {
		return err
	}
	s.log.WithField("volume", stage.VolumeID).Info("mounted read-only volume through a local overlay, so that journal replay does not write to the disk")
	return nil
}

// origin returns the underlying disk if n is an overlay. Otherwise it returns n.
func (s *Service) origin(n deviceNumber) deviceNumber {
	if n.major != 0 {
		n.major, n.minor = s.filesystems.Origin(n.major, n.minor)
	}
	return n
}

// removeOrphanedOverlay removes the overlay from the disk of an orphaned target,
// because an overlay keeps the disk busy and prevents the logout. It does nothing if the
// disk or the overlay is mounted. An overlay that is open, or mounted in another namespace,
// is protected by the kernel, which refuses to remove it.
func (s *Service) removeOrphanedOverlay(ctx context.Context, orphan attach.Target) error {
	table, err := s.mounter.Mounts(ctx)
	if err != nil {
		return err
	}
	for _, i := range table {
		if _, t, ok := s.targetOf(s.origin(deviceNumber{i.Major, i.Minor})); ok && t.Key() == orphan.Key() {
			return nil
		}
	}
	return s.filesystems.RemoveOverlay(ctx, orphan.Serial)
}
