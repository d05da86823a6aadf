// Package localmount gives a mounted dataset a second mount, for the pods of the storage host.
//
// That mount shares the filesystem like a bind mount. Unlike a bind mount, it is no peer of the first
// one, so mounts within a pod never propagate into the pool (mount_namespaces(7)). It also does not inherit
// nosuid and nodev, which a volume does not have over NFS either.
//
// A peer or slave of the first mount is therefore never a pod's, but an administrator's bind mount.
package localmount

import (
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// FSType is the type of such a mount in the mount table.
const FSType = "zfs"

// Mount mounts the dataset of the storage host's own mount at target. The mount has its options before it
// appears, so its copies in other namespaces are read-only too.
func Mount(own mount.Info, target string, options []string) error {
	if slices.Contains(own.Options, "noatime") {
		options = slices.Concat([]string{"noatime"}, options)
	}
	flags, err := flagsOf(options)
	if err != nil {
		return err
	}
	if own.PeerGroup == 0 { // it is shared already on a host with systemd
		if err := unix.Mount("", own.Target, "", unix.MS_SHARED, ""); err != nil {
			return fault.New(fault.Unavailable, "cannot make the mount at %s shared: %w", own.Target, err)
		}
	}
	if err := attach(own, target, flags); err != nil {
		return fault.New(fault.Unavailable, "cannot mount dataset %s at %s: %w", own.Source, target, err)
	}
	return nil
}

func attach(own mount.Info, target string, flags int) error {
	filesystem, err := unix.Fsopen(FSType, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(filesystem) //nolint:errcheck // nothing was written
	err = errors.Join(unix.FsconfigSetString(filesystem, "source", own.Source), unix.FsconfigSetFlag(filesystem, "zfsutil"))
	if slices.Contains(own.SuperOptions, "ro") { // zpl_mount_impl refuses a mount that differs in this flag
		err = errors.Join(err, unix.FsconfigSetFlag(filesystem, "ro"))
	}
	if err != nil {
		return err
	}
	if err := unix.FsconfigCreate(filesystem); err != nil {
		return err
	}
	detached, err := unix.Fsmount(filesystem, unix.FSMOUNT_CLOEXEC, flags)
	if err != nil {
		return err
	}
	return errors.Join(unix.MoveMount(detached, "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH), unix.Close(detached))
}
