package restic

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// withMount moves the thread into a new mount namespace, and calls f while m is mounted at dir.
// The namespace is a slave, because a private one would keep volumes busy after the host unmounts them.
func withMount(m Mount, dir string, f func() error) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("cannot create restic's mount point: %w", err)
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("cannot give restic a mount namespace: %w: run as root, and under systemd add mnt to RestrictNamespaces", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("cannot separate restic's mounts from the host's: %w: make the host's root directory a mount point", err)
	}
	if err := m(dir); err != nil {
		return err
	}
	failure := f()
	// The namespace ends only some time after the thread. The call also fails if m mounted nothing.
	if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
		return cmp.Or(failure, fmt.Errorf("cannot unmount %s: %w", dir, err))
	}
	return failure
}

// shortDir is the shortest directory that every host has, and that restic does not need.
const shortDir = "/sys"

// alsoInShortDir shows the parent of the mount point at shortDir. The two share their mounts, so one unmount ends both.
// The filesystem itself must not cover shortDir, because its owner could then choose what restic reads at its start.
func alsoInShortDir(m Mount) Mount {
	return func(dir string) error {
		parent := filepath.Dir(dir)
		err := unix.Mount(parent, parent, "", unix.MS_BIND, "")
		if err == nil {
			err = unix.Mount("", parent, "", unix.MS_SHARED, "")
		}
		if err == nil {
			err = unix.Mount(parent, shortDir, "", unix.MS_BIND, "")
		}
		if err != nil {
			return fmt.Errorf("cannot give restic a short path: %w", err)
		}
		return m(dir)
	}
}

// lowerPriority acts like `nice ionice -c2 -n7` on the thread and its future children.
// The idle classes would starve the backups of a busy host.
func lowerPriority() error {
	const whoThread, lowestBestEffort = 1, 2<<13 | 7 // ioprio_set(2)
	if _, _, errno := unix.Syscall(unix.SYS_IOPRIO_SET, whoThread, 0, lowestBestEffort); errno != 0 {
		return errno
	}
	priority, err := unix.Getpriority(unix.PRIO_PROCESS, 0)
	if err != nil {
		return err
	}
	nice := 20 - priority // getpriority(2)
	return unix.Setpriority(unix.PRIO_PROCESS, 0, max(nice, 0)+10)
}

// preferForOOMKill makes a process the first victim of a memory shortage. Threads share this setting,
// so it can be changed only after the start.
func preferForOOMKill(pid int) error {
	err := os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), []byte("1000"), 0)
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		return nil // the files of a process that has exited belong to root
	}
	return err
}
