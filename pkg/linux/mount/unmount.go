package mount

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// gracefulTimeout is how long to wait for a normal NFS unmount before forcing it. This limit
// applies only if the caller has no deadline.
const gracefulTimeout = 2 * time.Minute

// forceReserve is the time reserved for a forced NFS unmount. A normal unmount that hangs is
// stopped up to this long before the caller's deadline.
const forceReserve = 10 * time.Second

// Unmount removes all mounts at the target path. It checks the result in the mount table
// instead of trusting the exit status of umount. It does not access or remove the mount
// point.
//
// An unused NFS mount can be removed even if its server is down. The kernel removes the
// mount from the table, then flushes dirty pages and closes the connection. Unmount waits
// for the flush until shortly before the caller's deadline. Aborting the flush can lose data
// that a killed process had written.
//
// Unmount returns fault.Precondition if the mount is in use. If ctx ends, it returns the
// context's error.
func (m *Mounter) Unmount(ctx context.Context, target string) error {
	if !filepath.IsAbs(target) {
		return fault.New(fault.Invalid, "mount point %q is not an absolute path", target)
	}
	return m.unmountTo(ctx, target, 0)
}

func (m *Mounter) unmountTo(ctx context.Context, target string, keep int) error {
	for {
		mounts, err := m.At(ctx, target)
		if err != nil {
			return err
		}
		if len(mounts) <= keep {
			return nil
		}
		if err := m.unmountOne(ctx, mounts[len(mounts)-1], len(mounts)); err != nil {
			return err
		}
	}
}

// unmountOne removes the topmost mount from a mount point. count is the number of mounts that
// are currently stacked there.
func (m *Mounter) unmountOne(ctx context.Context, top Info, count int) error {
	err := m.unmountGracefully(ctx, top)
	if gone, tableErr := m.hasFewerMounts(ctx, top.Target, count); tableErr != nil || gone {
		return tableErr
	}
	mayForce := volume.IsNFSFilesystem(top.FSType) && ctx.Err() == nil
	if err != nil && !isBusy(err) && mayForce {
		err = m.runUnmount(ctx, top.Target, true)
		if gone, tableErr := m.hasFewerMounts(ctx, top.Target, count); tableErr != nil || gone {
			return tableErr
		}
	}
	switch {
	case err == nil:
		return fault.New(fault.Unavailable, "umount %s returned success, but the filesystem is still mounted", top.Target)
	case isContextError(err):
		return err
	case isBusy(err):
		return fault.New(fault.Precondition, "%s is still in use: %w: stop the processes that use it and retry", top.Target, err)
	}
	return fault.New(fault.Unavailable, "%w", err)
}

// unmountGracefully unmounts without force. For NFS, it leaves time for a forced unmount.
func (m *Mounter) unmountGracefully(ctx context.Context, top Info) error {
	if volume.IsNFSFilesystem(top.FSType) {
		limit := gracefulTimeout
		if deadline, ok := ctx.Deadline(); ok {
			left := time.Until(deadline)
			limit = left - min(forceReserve, left/4)
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	return m.runUnmount(ctx, top.Target, false)
}

// hasFewerMounts reports whether the number of mounts at the target has dropped below the
// given count. It works even after ctx has expired, because an umount that was killed at the
// deadline might still have succeeded.
func (m *Mounter) hasFewerMounts(ctx context.Context, target string, count int) (bool, error) {
	now, err := m.At(context.WithoutCancel(ctx), target)
	return len(now) < count, err
}

// isBusy reports whether err is EBUSY, or contains that message of umount(8) or umount.nfs(8).
func isBusy(err error) bool {
	text := run.Stderr(err)
	return errors.Is(err, unix.EBUSY) || strings.Contains(text, "target is busy") || strings.Contains(text, "device is busy")
}
