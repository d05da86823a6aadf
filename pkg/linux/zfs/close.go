package zfs

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// anonymousGroup is the group of a squashed NFS client, unless its export names another; see exports(5).
const anonymousGroup = 65534

// The modes of a directory that CloseDirectory has closed. Its group is anonymousGroup with both.
const onlyRoot, alsoAnonymous = 0o700, 0o710

// CloseDirectory keeps the host's users out of a directory, and so out of the filesystems below it. With admitsAnonymous,
// the group of squashed NFS clients may pass. It does not change a directory that someone else has closed.
func CloseDirectory(dir string, admitsAnonymous bool) error {
	wanted := uint32(onlyRoot)
	if admitsAnonymous {
		wanted = alsoAnonymous
	}
	var st unix.Stat_t
	err := unix.Stat(dir, &st)
	mode := st.Mode &^ unix.S_IFMT
	isOpen := mode&unix.S_IRWXO != 0
	wasClosedHere := st.Gid == anonymousGroup && slices.Contains([]uint32{onlyRoot, alsoAnonymous}, mode)
	if err == nil && (isOpen || wasClosedHere && mode != wanted) {
		// The mode comes last, so that a retry completes an interrupted call.
		if err = unix.Chown(dir, -1, anonymousGroup); err == nil {
			err = unix.Chmod(dir, wanted)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot close %s to other users: %w", dir, err)
	}
	return nil
}
