package zfs

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// anonymousGroup is the group of a squashed NFS client, unless its export names another; see exports(5).
const anonymousGroup = 65534

// CloseDirectory keeps the host's users out of a directory, and so out of the filesystems below it. It does
// nothing if the mode gives other users no access.
//
// An NFSv4 client looks up each ancestor of an export as root, whatever that export squashes. Older versions of
// nfs-utils squash root there (pseudo_root in v4root.c), so the anonymous group may still pass through.
func CloseDirectory(dir string) error {
	var st unix.Stat_t
	err := unix.Stat(dir, &st)
	if err == nil && st.Mode&unix.S_IRWXO != 0 {
		// The mode comes last, so that a retry completes an interrupted call.
		if err = unix.Chown(dir, -1, anonymousGroup); err == nil {
			err = unix.Chmod(dir, 0o710)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot close %s to other users: %w", dir, err)
	}
	return nil
}
