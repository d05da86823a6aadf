package mount

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	mountutils "k8s.io/mount-utils"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// rollbackTimeout limits the rollback of a failed bind mount. It is independent of the
// caller's deadline.
const rollbackTimeout = 10 * time.Second

// perMountFlags are the options that apply to one mount point instead of the whole
// filesystem. A remount resets these options. When Bind remounts, it therefore repeats the
// options that the mount inherited from its source.
var perMountFlags = []string{"nosuid", "nodev", "noexec", "noatime", "nodiratime", "relatime", "nosymfollow"}

// Bind creates a bind mount. Either both paths are directories, or the source is a device
// node and the target is a regular file. Both paths must exist. The new mount is read-only
// if readOnly is set or the source is mounted read-only.
//
// Making a bind mount read-only requires a separate remount (mount(2), MS_BIND), except
// InContainer. If the remount fails, Bind removes the new mount.
func (m *Mounter) Bind(ctx context.Context, source, target string, readOnly bool) error {
	if err := checkArguments(source, target, ""); err != nil {
		return err
	}
	if !filepath.IsAbs(source) {
		return fault.New(fault.Invalid, "cannot bind-mount %q: it is not an absolute path", source)
	}
	before, err := m.Mounts(ctx)
	if err != nil {
		return err
	}
	// The source can be a symbolic link to a device, so resolve it. Skip this step if the source
	// is a mount point, because stat hangs on an unresponsive mount.
	if len(MountsAt(before, source)) == 0 {
		if real, err := filepath.EvalSymlinks(source); err == nil {
			source = real
		}
	}
	want, ok := locate(before, source)
	if !ok {
		return fault.New(fault.Precondition, "cannot find the mounted filesystem that contains %s", source)
	}
	covered := len(MountsAt(before, target))
	if err := m.bind(ctx, source, target, readOnly, covered, want); err != nil {
		return errors.Join(err, m.rollBackBind(ctx, target, covered))
	}
	return nil
}

// bind creates and verifies the mount. covered is the number of mounts that the target already has.
func (m *Mounter) bind(ctx context.Context, source, target string, readOnly bool, covered int, want location) error {
	verify := func(mountErr error, readOnly bool) (Info, error) {
		if mountErr != nil {
			return Info{}, mountError(mountErr, source, target)
		}
		top, err := m.verifyBind(ctx, target, covered, want)
		if err == nil && readOnly && !top.ReadOnly() {
			err = fault.New(fault.Unavailable, "%s is still writable although the read-only remount returned success", target)
		}
		return top, err
	}
	options := []string{"bind"}
	if readOnly {
		options = append(options, "ro")
	}
	if readOnly && m.bindAtOnce != nil {
		if err := m.bindAtOnce(ctx, source, target); !errors.Is(err, unix.ENOSYS) {
			_, err = verify(err, true)
			return err
		}
	}
	_, bindOptions, remountOptions := mountutils.MakeBindOpts(options)
	top, err := verify(m.runMount(ctx, source, target, "", bindOptions, nil), false)
	if err != nil || !readOnly {
		return err
	}
	for _, o := range perMountFlags {
		if slices.Contains(top.Options, o) {
			remountOptions = append(remountOptions, o)
		}
	}
	_, err = verify(m.runMount(ctx, source, target, "", remountOptions, nil), true)
	return err
}

// verifyBind checks that a new mount has appeared at the target path and that this mount has
// the expected source. It returns the new mount.
func (m *Mounter) verifyBind(ctx context.Context, target string, before int, want location) (Info, error) {
	now, err := m.At(ctx, target)
	if err != nil {
		return Info{}, err
	}
	if len(now) <= before {
		return Info{}, fault.New(fault.Unavailable, "the bind mount at %s returned success, but nothing is mounted there", target)
	}
	top := now[len(now)-1]
	if top.location() != want {
		return Info{}, fault.New(fault.Precondition, "the bind mount at %s has the wrong source: found path %s on device %d:%d",
			target, top.Root, top.Major, top.Minor)
	}
	return top, nil
}

// rollBackBind undoes a failed bind mount. keep is the number of mounts that the target had
// before the attempt. Those mounts are not removed.
func (m *Mounter) rollBackBind(ctx context.Context, target string, keep int) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	if err := m.unmountTo(ctx, target, keep); err != nil {
		return fmt.Errorf("cannot roll back the mount at %s: %w", target, err)
	}
	return nil
}
