package node

import (
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// resizeTimeout limits the wait for a disk to report its new size. The iSCSI target reports
// the new size immediately, but the paths of a multipath disk can briefly show different
// sizes.
const resizeTimeout = 10 * time.Second

// Backoff between two rescans of a disk.
const (
	firstRescanInterval = 50 * time.Millisecond
	maxRescanInterval   = time.Second
)

// nfsRounding is the number of bytes by which the reported size of an NFS export can be
// smaller than its quota. ZFS rounds the size down to a multiple of the recordsize property,
// which by default is at most 1 MiB.
const nfsRounding = 1 << 20

// ExpandRequest holds the arguments of Expand.
type ExpandRequest struct {
	VolumeID string
	// Path is where the volume is staged or published.
	Path string
	// StagingPath may be empty.
	StagingPath string
	// Type is the access type, or zero if the caller does not specify it.
	Type volume.AccessType
	// RequiredBytes and LimitBytes are the minimum and maximum size. Zero means no bound.
	RequiredBytes, LimitBytes int64
}

func (r *ExpandRequest) check() error {
	if err := checkVolumePath(r.VolumeID, r.Path); err != nil {
		return err
	}
	if r.StagingPath != "" {
		if err := CheckPath("staging path", r.StagingPath); err != nil {
			return err
		}
	}
	return volume.CheckSizeRange(r.RequiredBytes, r.LimitBytes)
}

// Expand makes the new space available after the controller has expanded a volume. It
// rescans the disk and grows the filesystem without unmounting. It returns the size of the
// disk, or the size that the NFS server reports. It succeeds if the volume is already large
// enough.
//
// Expand returns fault.NotFound if the volume is not staged or published at the path, and
// fault.Range if the volume's size is outside the requested range. It returns
// fault.Precondition if the filesystem is mounted read-only, and fault.Unavailable if the
// iSCSI session is lost.
func (s *Service) Expand(ctx context.Context, r ExpandRequest) (sizeBytes int64, err error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	locked := s.locked("NodeExpandVolume", r.VolumeID, r.Path, s.volumeServer(r.VolumeID))
	return op.Get(ctx, locked, func(ctx context.Context) (int64, error) { return s.expand(ctx, &r) })
}

func (s *Service) expand(ctx context.Context, r *ExpandRequest) (int64, error) {
	p, err := s.findMountedVolume(ctx, r.VolumeID, r.Path)
	if err != nil {
		return 0, err
	}
	if err := s.checkStagingPathOwner(r); err != nil {
		return 0, err
	}
	if r.Type != 0 && r.Type.String() != p.record.Type {
		return 0, fault.New(fault.Invalid, "volume %s has access type %s at %s, but the request specifies access type %s", r.VolumeID, p.record.Type, r.Path, r.Type)
	}
	if p.record.Kind() == volume.Filesystem {
		u, err := s.usage(ctx, p)
		if err == nil && u.Bytes.Total+nfsRounding < r.RequiredBytes {
			err = fault.New(fault.Range, "the NFS server reports volume %s as %s, but %s is required: expand the volume on the controller first, or free space in its pool",
				r.VolumeID, volume.Size(u.Bytes.Total), volume.Size(r.RequiredBytes))
		}
		return u.Bytes.Total, err
	}
	d, err := s.attachedDisk(ctx, p)
	if err != nil {
		return 0, err
	}
	size, err := s.waitForSize(ctx, p.record, d, r.RequiredBytes)
	if err != nil {
		return 0, err
	}
	if r.LimitBytes > 0 && size > r.LimitBytes {
		return 0, fault.New(fault.Range, "volume %s has %s already, which is above the requested limit of %s: a volume cannot shrink", r.VolumeID, volume.Size(size), volume.Size(r.LimitBytes))
	}
	if p.record.IsBlock() {
		return size, nil
	}
	return size, s.growMounted(ctx, p.record, d)
}

// checkStagingPathOwner returns an error if the request's staging path has a stage record
// for another volume but not for the requested volume. A path without any record is
// accepted, because an upgrade of the orchestrator can change the staging path.
func (s *Service) checkStagingPathOwner(r *ExpandRequest) error {
	if r.StagingPath == "" {
		return nil
	}
	at, err := s.records.ListStagesAt(r.StagingPath)
	if err != nil || len(at) == 0 || slices.ContainsFunc(at, func(o *stagerecord.Stage) bool { return o.VolumeID == r.VolumeID }) {
		return err
	}
	return notAtPathError(r.VolumeID, r.StagingPath, "volume "+at[0].VolumeID+" is staged there")
}

// waitForSize rescans the disk until it has at least the required size, and returns the size
// in bytes.
func (s *Service) waitForSize(ctx context.Context, r *stagerecord.Stage, d attach.Device, required int64) (int64, error) {
	size, err := s.filesystems.SizeBytes(d.Path)
	isLargeEnough := required > 0 && size >= required
	if err != nil || isLargeEnough {
		return size, err
	}
	a, err := s.attacher(r)
	if err != nil {
		return 0, err
	}
	end := time.Now().Add(resizeTimeout)
	backoff := retry.Backoff{First: firstRescanInterval, Max: maxRescanInterval}
	for interval := range backoff.Attempts(ctx) {
		if err := a.Rescan(ctx, r.Target); err != nil {
			return 0, err
		}
		if size, err = s.filesystems.SizeBytes(d.Path); err != nil || size >= required {
			return size, err
		}
		if time.Now().Add(interval).After(end) {
			return 0, fault.New(fault.Range, "the disk of volume %s has %s, but %s is required: expand the volume on the controller first",
				r.VolumeID, volume.Size(size), volume.Size(required))
		}
	}
	return 0, ctx.Err()
}

// growMounted grows the volume's filesystem through any writable mount.
func (s *Service) growMounted(ctx context.Context, r *stagerecord.Stage, d attach.Device) error {
	table, err := s.mounter.Mounts(ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(table, func(i mount.Info) bool {
		isWritable := !i.ReadOnly() && !isFilesystemReadOnly(i)
		return s.isVolumeMount(i, r) && i.Root == "/" && isWritable
	})
	if at < 0 {
		return fault.New(fault.Precondition, "the filesystem of volume %s is mounted read-only and cannot be grown: stage it writable", r.VolumeID)
	}
	return s.growAt(ctx, r.VolumeID, d, table[at].Target, mount.Geometry{})
}

// growAt grows the filesystem mounted at path to the size of its disk. probed is the geometry
// from a probe that has just run, or zero if there was no probe.
func (s *Service) growAt(ctx context.Context, volumeID string, d attach.Device, path string, probed mount.Geometry) error {
	grown, err := s.filesystems.Grow(ctx, d.Path, path, probed)
	if err == nil && grown {
		s.log.WithField("volume", volumeID).Info("grew filesystem to the size of its disk")
	}
	return err
}
