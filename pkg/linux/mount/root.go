package mount

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// mkfsRootMode is the mode that mkfs gives the root directory.
const mkfsRootMode = 0o755

// InitRoot sets the owner and mode of a new filesystem's root directory. It can be called
// again after an interruption. It does nothing if a user has added files or changed the
// owner or mode.
func (f *Filesystems) InitRoot(ctx context.Context, dir string, uid, gid, mode uint32) error {
	err := failpoint.Do(ctx, failpoint.File, "init root", func() error {
		root, err := os.Open(dir)
		if err != nil {
			return err
		}
		return errors.Join(initRoot(root, uid, gid, mode), root.Close())
	})
	if err == nil || isContextError(err) {
		return err
	}
	return fault.New(fault.Unavailable, "cannot set the owner and mode of %s: %w", dir, err)
}

func initRoot(root *os.File, uid, gid, mode uint32) error {
	var st unix.Stat_t
	if err := unix.Fstat(int(root.Fd()), &st); err != nil {
		return err
	}
	isOwnedByRoot := st.Uid == 0 && st.Gid == 0
	hasWantedOwner := st.Uid == uid && st.Gid == gid
	knownOwner := isOwnedByRoot || hasWantedOwner
	if !knownOwner || st.Mode&0o7777 != mkfsRootMode {
		return nil
	}
	names, err := root.Readdirnames(2)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if slices.ContainsFunc(names, func(name string) bool { return name != "lost+found" }) {
		return nil
	}
	// Set the owner before the mode. Once the mode has changed, a later call assumes that the
	// directory is fully initialised.
	if err := root.Chown(int(uid), int(gid)); err != nil {
		return err
	}
	if err := unix.Fchmod(int(root.Fd()), mode); err != nil {
		return err
	}
	return root.Sync()
}
