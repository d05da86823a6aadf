package fence

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/mount"
)

func namespaceOf(task string) (string, error) { return os.Readlink(task + "/ns/mnt") }

// tableOf returns all mounts of a task's namespace. The task's own table omits those outside its chroot.
func tableOf(task string) (table []mount.Info, err error) {
	if root, err := os.Readlink(task + "/root"); err != nil {
		return nil, err
	} else if root == "/" {
		return mount.TableOf(task)
	}
	err = run.OnOwnThread(func() error {
		return withFile("/proc/thread-self", func(thread int) error {
			return withFile(task+"/ns/mnt", func(namespace int) (err error) {
				if err := unix.Unshare(unix.CLONE_FS); err != nil {
					return err
				}
				if err := errors.Join(unix.Setns(namespace, unix.CLONE_NEWNS), unix.Fchdir(thread)); err != nil {
					return err
				}
				table, err = mount.TableOf(".")
				return err
			})
		})
	})
	return table, err
}
