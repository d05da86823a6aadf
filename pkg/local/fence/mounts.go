package fence

import (
	"errors"
	"os"
	"slices"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/mount"
)

// placeholderSource names the mounts that replace a volume.
const placeholderSource = "tarn-unpublished"

// IsPlaceholder reports whether a mount is the empty, read-only filesystem that replaces a leftover mount.
// The kubelet restarts containers without a call to the driver. With a bare directory, such a container would
// write to the node's own disk, and nobody would notice.
func IsPlaceholder(m mount.Info) bool { return m.FSType == "tmpfs" && m.Source == placeholderSource }

// cover mounts a placeholder. It ignores a file, which is a raw device or a subPath.
func cover(path string) error {
	err := unix.Mount(placeholderSource, path, "tmpfs", unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV, "size=4k,mode=0")
	if err != nil && !errors.Is(err, unix.ENOTDIR) {
		return &os.PathError{Op: "mount a placeholder at", Path: path, Err: err}
	}
	return nil
}

// coverLeftovers hides the leftover mounts from new containers.
func (s *survey) coverLeftovers() (err error) {
	for _, m := range s.podMounts(s.table) {
		if !slices.ContainsFunc(mount.MountsAt(s.table, m.Target), IsPlaceholder) {
			err = errors.Join(err, ignoreGone(cover(m.Target)), s.readTables())
		}
	}
	return err
}

// removeLeftovers replaces each leftover mount with a placeholder, beginning with the newest.
func (s *survey) removeLeftovers(log logrus.FieldLogger) error {
	if s.IsDisk() { // the kubelet's loop device keeps its bind mount busy
		if err := s.detachLoops(); err != nil {
			return err
		}
	}
	for _, m := range slices.Backward(s.podMounts(s.table)) {
		if !slices.ContainsFunc(s.podMounts(s.table), func(now mount.Info) bool { return now.ID == m.ID }) {
			continue // it was the copy of another one
		}
		if err := s.remove(m); err != nil {
			return fault.New(fault.Precondition, "cannot remove a leftover mount of volume %s: %w", s.VolumeID, err)
		}
		log.WithFields(logrus.Fields{"volume": s.VolumeID, "path": m.Target}).Warn("removed leftover mount")
	}
	if left := s.leftovers(); len(left) > 0 {
		return fault.New(fault.Precondition, "volume %s is still mounted at %s on the storage host: unmount it", s.VolumeID, left[0].Target)
	}
	return nil
}

func (s *survey) remove(m mount.Info) error {
	place := mount.PlaceOf(s.table, m)
	isInVolume := slices.ContainsFunc(s.table, func(parent mount.Info) bool { return parent.ID == m.ParentID && s.isOfVolume(parent) })
	// Only direct children are unmounted. A deeper one can be the peer of a mount that the host needs.
	for _, child := range slices.Backward(s.table) {
		if child.ParentID == m.ID {
			if err := unmount(child.Target); err != nil {
				return errors.Join(err, s.restoreCover(m))
			}
		}
	}
	if err := unmount(m.Target); err != nil {
		return errors.Join(err, s.restoreCover(m))
	}
	if err := s.readTables(); err != nil || isInVolume || s.isPlaceOnHost(place) {
		return err
	}
	return errors.Join(replaceMountPoint(m.Target), s.readTables())
}

// restoreCover hides a mount again if it had a placeholder before a failed removal.
func (s *survey) restoreCover(m mount.Info) error {
	if !slices.ContainsFunc(mount.MountsAt(s.table, m.Target), IsPlaceholder) {
		return nil
	}
	return errors.Join(s.readTables(), s.coverLeftovers())
}

func unmount(path string) error {
	if err := unix.Unmount(path, unix.UMOUNT_NOFOLLOW); err != nil {
		return &os.PathError{Op: "unmount", Path: path, Err: err}
	}
	return nil
}

// replaceMountPoint removes an empty mount point. That detaches the copies of its mount in the namespaces
// which the unmount has not reached (detach_mounts in fs/namespace.c). A directory returns with a placeholder.
func replaceMountPoint(path string) error {
	info, err := os.Lstat(path)
	switch {
	case err != nil:
		return ignoreGone(err)
	case info.Mode().IsRegular() && info.Size() == 0:
		return os.Remove(path)
	case !info.IsDir():
		return nil
	}
	if unix.Rmdir(path) == nil { // otherwise the next search finds any copies
		err = os.MkdirAll(path, info.Mode().Perm())
	}
	return errors.Join(err, cover(path))
}
