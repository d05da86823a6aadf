package fence

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// UnmountBesideReaders lazily removes a pod's mount of a dataset, if only readers keep it busy. They keep their files.
// Other mounts of the volume may still have writers.
func (f Fence) UnmountBesideReaders(ctx context.Context, g grant.Grant, path string) (isUnmounted bool, _ error) {
	if g.IsDisk() {
		return false, nil
	}
	s, err := f.newSurvey(ctx, g)
	if err != nil {
		return false, err
	}
	found, err := s.search(ctx)
	mounts := mount.MountsAt(s.table, path)
	if err != nil || len(mounts) == 0 {
		return false, err
	}
	top := mounts[len(mounts)-1]
	hasChildren := slices.ContainsFunc(s.table, func(m mount.Info) bool { return m.ParentID == top.ID }) // they would end too
	hasOnlyReaders := found.isBusyForReaders(mount.PlaceOf(s.table, top)) && !mayHaveLoop(top)
	if !s.isDataset(top) || hasChildren || !hasOnlyReaders {
		return false, nil
	}
	err = unmountWith(top.Target, unix.MNT_DETACH)
	return err == nil, err
}

// mayHaveLoop reports whether a loop device may have a file of a mount open. No process shows that file, so only the
// kernel's refusal to unmount does. The file's path is longer if it was opened through a container's copy of the mount.
func mayHaveLoop(m mount.Info) bool {
	files, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	return err != nil || slices.ContainsFunc(files, func(file string) bool {
		path, err := os.ReadFile(file)
		return ignoreGone(err) != nil || strings.Contains(string(path), m.Target+"/")
	})
}

// isCovered reports whether a placeholder hides a mount.
func (s *survey) isCovered(m mount.Info) bool {
	return slices.ContainsFunc(s.table, func(i mount.Info) bool { return i.ParentID == m.ID && i.Target == m.Target && IsPlaceholder(i) })
}

// thaw ends the freeze of a disk's filesystem, if the mount still gives access to that.
func (s *survey) thaw(m mount.Info) error {
	file, ok := procs.StatCached(m.Target, 0)
	isVisible := ok && s.has(unix.Mkdev(file.Dev_major, file.Dev_minor))
	if s.IsDisk() && m.Root == "/" && isVisible {
		return Thaw(m.Target)
	}
	return nil
}

// coverLeftovers hides the leftover mounts from new containers.
func (s *survey) coverLeftovers() (err error) {
	for _, m := range s.podMounts(s.table) {
		if !s.isCovered(m) {
			err = errors.Join(err, s.thaw(m), ignoreGone(Cover(m.Target)), s.readTables())
		}
	}
	return err
}

// removeLeftovers replaces each leftover mount with a placeholder, beginning with the newest.
func (s *survey) removeLeftovers(found usage, log logrus.FieldLogger) error {
	wasCovered := slices.ContainsFunc(s.podMounts(s.table), s.isCovered)
	for _, m := range slices.Backward(s.podMounts(s.table)) {
		if !slices.ContainsFunc(s.podMounts(s.table), func(now mount.Info) bool { return now.ID == m.ID }) {
			continue // it was the copy of another one
		}
		if err := s.remove(m, found); err != nil {
			if wasCovered {
				err = errors.Join(err, s.readTables(), s.coverLeftovers())
			}
			if len(found.unread) > 0 {
				err = fmt.Errorf("%w: it is used by %s", err, volume.ShortList(s.describe(found.unread)))
			}
			return fault.New(fault.Precondition, "cannot remove a leftover mount of volume %s: %w", s.VolumeID, err)
		}
		log.WithFields(logrus.Fields{"volume": s.VolumeID, "path": m.Target}).Warn("removed leftover mount")
	}
	if left := s.leftovers(); len(left) > 0 {
		return fault.New(fault.Precondition, "volume %s is still mounted at %s on the storage host: unmount it", s.VolumeID, left[0].Target)
	}
	return nil
}

func (s *survey) remove(m mount.Info, found usage) error {
	var parent mount.Info
	if at := slices.IndexFunc(s.table, func(i mount.Info) bool { return i.ID == m.ParentID }); at >= 0 {
		parent = s.table[at]
	}
	place := mount.PlaceOf(s.table, m)
	if err := s.unmountChildren(m); err != nil {
		return err
	}
	if err := s.thaw(m); err != nil {
		return err
	}
	err := unmount(m.Target)
	if errors.Is(err, unix.EBUSY) && found.isBusyForReaders(place) && !mayHaveLoop(m) {
		err = unmountWith(m.Target, unix.MNT_DETACH)
	}
	if err := errors.Join(err, s.readTables()); err != nil || s.isOfVolume(parent) || s.isPlaceOnHost(place) {
		return err
	}
	if IsPlaceholder(parent) {
		if err := unmount(m.Target); err != nil {
			return err
		}
	}
	return errors.Join(DetachCopies(m.Target), ignoreGone(Cover(m.Target)), s.readTables())
}

// unmountChildren removes the mounts that are directly on m. It does not recurse, because unmounting a deeper mount
// could propagate to the host's own mounts. It starts with the shortest path, because a mount at /a hides a mount
// at /a/b. It rereads the table each time, because one unmount can remove several mounts.
func (s *survey) unmountChildren(m mount.Info) error {
	for range len(s.table) {
		children := slices.DeleteFunc(slices.Clone(s.table), func(i mount.Info) bool { return i.ParentID != m.ID })
		if len(children) == 0 {
			break
		}
		first := slices.MinFunc(children, func(a, b mount.Info) int { return len(a.Target) - len(b.Target) })
		if err := errors.Join(unmount(first.Target), s.readTables()); err != nil {
			return err
		}
	}
	return nil
}

func unmount(path string) error { return unmountWith(path, 0) }

func unmountWith(path string, flags int) error {
	if err := unix.Unmount(path, flags|unix.UMOUNT_NOFOLLOW); err != nil {
		return &os.PathError{Op: "unmount", Path: path, Err: err}
	}
	return nil
}
