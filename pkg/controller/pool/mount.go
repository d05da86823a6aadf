package pool

import (
	"context"
	"errors"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// CheckSharePath returns an error if nodes cannot mount dir over NFS.
func CheckSharePath(dir string) error {
	if volume.ValidShare(dir) || !strings.HasPrefix(dir, "/") { // accept "none" and "legacy" here, because EnsureMounted rejects them
		return nil
	}
	return fault.New(fault.Precondition, "%q cannot be mounted over NFS because it contains unsupported characters: set a mountpoint of ASCII letters and digits, without spaces, colons, commas or quotes", dir)
}

// EnsureMounted mounts a filesystem on this host if necessary, and returns the mount point.
func (p *Pool) EnsureMounted(ctx context.Context, r *record.Volume) (string, error) {
	want := p.MountpointOf(r)
	if !strings.HasPrefix(want, "/") {
		return "", fault.New(fault.Precondition, "volume %s: dataset %s has mountpoint %q: set it to a path", r.ID, r.Dataset.Name, want)
	}
	dir, ok, err := p.cfg.Host.MountedAt(ctx, r.Dataset.Name)
	if err != nil {
		return "", err
	}
	mountAt := p.cfg.Host.Mount
	if ok && dir != want && r.LocalNode() != "" { // only the mounts of its pods are left
		mountAt = p.cfg.Host.MountNew
	} else if ok {
		if dir != want {
			return "", fault.New(fault.Precondition, "volume %s is mounted at %s, but its mountpoint property is %s: unmount the dataset", r.ID, dir, want)
		}
		return dir, nil
	}
	if !ok && record.HasReceivedKey(r.Dataset) {
		if err := p.cfg.Host.FinishAccounting(ctx, r.Dataset.Name); err != nil {
			return "", WrapError(err, "mount volume %s", r.ID)
		}
	}
	atime, _ := r.Dataset.Own("atime")
	if err := mountAt(ctx, r.Dataset.Name, want, p.WantsAtime(atime)); err != nil {
		return "", WrapError(err, "mount volume %s", r.ID)
	}
	return want, nil
}

// Unmount unmounts a filesystem from this host. While the filesystem is busy, Unmount drops stale
// NFS client state and retries. Retrying helps because some kernel references, such as a cached
// export, disappear quickly.
func (s *Set) Unmount(ctx context.Context, r *record.Volume) error {
	dir, ok, err := s.cfg.Host.MountedAt(ctx, r.Dataset.Name)
	if err != nil || !ok {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, BusyTimeout)
	defer cancel()
	for range zfs.BusyBackoff.Attempts(ctx) {
		err = s.cfg.Host.Unmount(ctx, dir)
		if !errors.Is(err, zfs.ErrBusy) {
			return WrapError(err, "unmount volume %s", r.ID)
		}
		if err := s.ReleaseBusy(ctx, r, dir); err != nil {
			// ReleaseBusy can wrongly report that the volume is in use. It searches the kernel's list of
			// NFS state, and a user's file name in that list can look like a match. Try to unmount once
			// more before giving up.
			last := s.cfg.Host.Unmount(ctx, dir)
			mayBeInUse := ctx.Err() != nil || errors.Is(last, zfs.ErrBusy)
			if last == nil || !mayBeInUse {
				return WrapError(last, "unmount volume %s", r.ID)
			}
			return fault.New(fault.KindOr(err, fault.Precondition), "volume %s is still in use: %w", r.ID, err)
		}
	}
	return fault.New(fault.Precondition, "volume %s is still in use on the storage host: %w; find the process with `fuser -vm %s`", r.ID, err, dir)
}

// MountpointOf returns the mount point of a filesystem on this host. If the volume inherits its
// mountpoint property, the path is computed from the parent dataset's mount point, because volume
// listings omit inherited properties.
func (p *Pool) MountpointOf(r *record.Volume) string { return r.Mountpoint(p.Inherited().Mountpoint) }

// WantsAtime reports whether a volume records access times. own is the volume's own value of atime,
// or "" if the volume inherits the property.
func (p *Pool) WantsAtime(own string) bool { return own == "on" || own == "" && p.Inherited().Atime }

// ReleaseBusy drops the stale state that keeps a volume busy on the storage host. dir
// is the volume's mount point, or "" if it is not mounted.
func (s *Set) ReleaseBusy(ctx context.Context, r *record.Volume, dir string) error {
	if r.Dataset.Type() == zfs.Volume {
		return s.cfg.Host.ReleaseDevice(ctx, r.Dataset.Name)
	}
	alive, err := s.cfg.LiveClients(ctx)
	if err != nil {
		return err
	}
	return s.cfg.Host.ReleaseFilesystem(ctx, dir, alive)
}
