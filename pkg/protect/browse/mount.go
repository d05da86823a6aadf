package browse

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// OpenMounted returns the root of the filesystem that mount attaches at dir. The mount is made in a namespace of its
// own and detached at once, so no other process can enter it, and it ends with the file, also after a crash.
func OpenMounted(dir string, mount func(dir string) error) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	var root *os.File
	err := run.OnOwnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return fmt.Errorf("cannot create a mount namespace: %w: run as root, and under systemd add mnt to RestrictNamespaces", err)
		}
		// A private namespace would keep volumes busy after the host unmounts them.
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
			return fmt.Errorf("cannot separate the mount from the host's: %w: make the host's root directory a mount point", err)
		}
		if err := mount(dir); err != nil {
			return err
		}
		root, err = os.Open(dir)
		return errors.Join(err, os.NewSyscallError("unmount", unix.Unmount(dir, unix.MNT_DETACH)))
	})
	if err != nil && root != nil {
		return nil, errors.Join(err, root.Close())
	}
	return root, err
}
