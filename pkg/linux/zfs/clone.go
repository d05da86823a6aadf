package zfs

import (
	"context"
	"errors"
	"strconv"
)

// Clone creates the dataset s.Name as a clone of a snapshot. The clone must be in the
// snapshot's pool. For a zvol, s.VolumeBytes must be a multiple of the snapshot's
// volblocksize. Clone does not check that the new zvol is at least as large as the snapshot.
// s.Thin and s.Properties work as in Create.
//
// A filesystem is created with canmount=noauto, so s.Properties must not contain canmount.
// Without this setting, `zfs clone` would run `exportfs -ra`, even with mountpoint=none.
// (OpenZFS 2.1 has no `clone -u` to skip the mount.) The caller can set canmount=on
// afterwards to have the clone mounted at boot.
//
// Errors include ErrExists, ErrNotExist (for the snapshot), ErrNoParent, ErrNoSpace and
// ErrBadValue. If ZFS rejects a property, the kernel normally removes the new clone. That
// removal can fail after a rejected refreservation, because udev has the zvol open. In that
// case, Clone destroys the zvol with a second command. A crash before the second command
// leaves a complete clone without a reservation.
func (c *Client) Clone(ctx context.Context, snapshot string, s Spec) error {
	args := []string{"clone"}
	if s.VolumeBytes > 0 {
		args = append(args, "-o", "volsize="+strconv.FormatInt(s.VolumeBytes, 10))
		if !s.Thin && !s.has("refreservation") {
			args = append(args, "-o", "refreservation=auto")
		}
	} else {
		args = append(args, "-o", "canmount=noauto")
	}
	for _, p := range s.Properties {
		args = append(args, "-o", p.Name+"="+p.Value)
	}
	_, err := c.zfs(ctx, append(args, snapshot, s.Name), snapshot, s.Name)
	if s.VolumeBytes > 0 && errors.Is(err, ErrNoSpace) {
		err = errors.Join(err, c.removeFailedClone(ctx, snapshot, s.Name))
	}
	return err
}

// removeFailedClone destroys a clone that remains after its reservation was rejected.
func (c *Client) removeFailedClone(ctx context.Context, snapshot, name string) error {
	d, err := c.Get(ctx, name)
	if errors.Is(err, ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if origin, _ := d.Value("origin"); origin != snapshot {
		return nil
	}
	return c.destroyIdle(ctx, name)
}

func (s Spec) has(property string) bool {
	for _, p := range s.Properties {
		if p.Name == property {
			return true
		}
	}
	return false
}

// UnwrittenCloneBytes is an upper bound for the usedbydataset value of an unmodified clone.
// With 4 KiB sectors, a filesystem clone uses 8 KiB and a zvol clone uses 56 KiB. A
// filesystem clone exceeds the bound once it has been mounted and one file has been written.
const UnwrittenCloneBytes = 96 << 10
