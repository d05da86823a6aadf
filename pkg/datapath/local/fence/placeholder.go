package fence

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// placeholderSource names the mounts that stand in for a volume.
const placeholderSource = "tarn-unpublished"

// IsPlaceholder reports whether Cover has made a mount.
func IsPlaceholder(m mount.Info) bool { return m.FSType == "tmpfs" && m.Source == placeholderSource }

// Cover mounts an empty, read-only filesystem. The kubelet restarts containers without a call to the driver. With a bare
// directory, such a container would write to the node's own disk, and nobody would notice.
//
// Cover ignores a file, which is a raw device or a subPath.
func Cover(path string) error {
	err := unix.Mount(placeholderSource, path, "tmpfs", unix.MS_RDONLY|unix.MS_NOSUID|unix.MS_NODEV, "size=4k,mode=0")
	if err != nil && !errors.Is(err, unix.ENOTDIR) {
		return &os.PathError{Op: "mount a placeholder at", Path: path, Err: err}
	}
	return nil
}

// DetachCopies ends the copies of a former mount in the namespaces which its unmount has not reached. It removes
// the empty mount point for that (detach_mounts in fs/namespace.c), and creates a directory again.
func DetachCopies(path string) error {
	info, err := os.Lstat(path)
	switch {
	case err != nil:
		return ignoreGone(err)
	case info.Mode().IsRegular() && info.Size() == 0:
		return os.Remove(path)
	case unix.Rmdir(path) == nil:
		return os.MkdirAll(path, info.Mode().Perm())
	}
	return nil // the mount point has content, and the search for users will find any copies
}
