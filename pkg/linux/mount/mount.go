// Package mount probes and formats block devices. It also checks, grows, mounts and unmounts
// filesystems. External tools run through pkg/base/run, which kills them at the caller's
// deadline. Every mount and unmount is verified in the mount table.
//
// The package builds the arguments of mount(8) with k8s.io/mount-utils. On a node without that
// program, it uses package direct. It never removes mount points. pkg/node decides when to format
// and what to mount.
package mount

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Mounter mounts and unmounts. It is safe for concurrent use.
type Mounter struct {
	run   *run.Runner
	table string
	// bindAtOnce creates a read-only bind mount in one step. It is nil outside a container.
	bindAtOnce func(ctx context.Context, source, target string) error
}

// New returns a Mounter that starts its tools with r.
func New(r *run.Runner) *Mounter { return &Mounter{run: r, table: tablePath} }

// InContainer returns a Mounter for a process whose mounts propagate to the host's namespace.
//
// A remount does not propagate (mount_namespaces(7)), so the host's copy of a bind mount would stay
// writable. This Mounter therefore makes the mount read-only before it attaches the mount.
func InContainer(r *run.Runner) *Mounter {
	return &Mounter{run: r, table: tablePath, bindAtOnce: kernel.New(r).BindReadOnly}
}

// Mount mounts a filesystem on the target directory, which must not be a mount point yet. It
// returns the new entry of the mount table. The values of the sensitiveOptions are masked in logs
// and errors.
//
// Mount returns fault.Invalid for an argument that mount(8) would parse as a flag, and
// fault.Precondition if the kernel rejects the mount. If ctx ends, Mount returns the
// context's error.
func (m *Mounter) Mount(ctx context.Context, source, target, fsType string, options, sensitiveOptions []string) (Info, error) {
	if err := checkArguments(source, target, fsType); err != nil {
		return Info{}, err
	}
	if err := m.runMount(ctx, source, target, fsType, options, sensitiveOptions); err != nil {
		return Info{}, explainOptions(mountError(err, source, target), fsType, slices.Concat(options, sensitiveOptions))
	}
	mounts, err := m.At(ctx, target)
	if err != nil {
		return Info{}, err
	}
	if len(mounts) == 0 {
		return Info{}, fault.New(fault.Unavailable, "mount of %s at %s returned success, but nothing is mounted there", source, target)
	}
	top := mounts[len(mounts)-1]
	if !isSameType(top.FSType, fsType) {
		return Info{}, fault.New(fault.Precondition, "the new mount at %s has filesystem type %s, but source %s should have type %s", target, top.FSType, source, fsType)
	}
	if major, minor, ok := sourceNumber(source); ok && (top.Major != major || top.Minor != minor) {
		return Info{}, fault.New(fault.Precondition, "the new mount at %s uses device %d:%d instead of the requested device %s (%d:%d)",
			target, top.Major, top.Minor, source, major, minor)
	}
	return top, nil
}

// isSameType reports whether the type in the mount table matches the requested type. The
// table lists an "nfs" mount of version 4 as "nfs4".
func isSameType(got, want string) bool {
	if want == "" || got == want {
		return true
	}
	return volume.IsNFSFilesystem(got) && volume.IsNFSFilesystem(want)
}

// checkArguments rejects values that mount(8) could mistake for flags. mount(8) recognizes
// flags at any position on its command line.
func checkArguments(source, target, fsType string) error {
	switch {
	case source == "" || strings.HasPrefix(source, "-"):
		return fault.New(fault.Invalid, "%q is not a valid mount source", source)
	case !filepath.IsAbs(target):
		return fault.New(fault.Invalid, "mount point %q is not an absolute path", target)
	case strings.HasPrefix(fsType, "-") || strings.ContainsAny(fsType, ", \t\n"):
		return fault.New(fault.Invalid, "%q is not a valid filesystem type", fsType)
	}
	return nil
}

// These are the signs of a mount that can succeed later: in the messages of mount(8), and as errors
// of mount(2). The exit code of mount(8) does not help, because it is 32 both for an unreachable
// NFS server and for a rejected mount.
var (
	temporaryMessages = []string{"Connection refused", "Connection timed out", "No route to host", "Network is unreachable",
		"Stale file handle", "Connection reset", "Name or service not known", "Failed to resolve", "Input/output error", "can't read superblock"}
	temporaryErrors = []error{unix.ECONNREFUSED, unix.ETIMEDOUT, unix.EHOSTUNREACH, unix.EHOSTDOWN, unix.ENETUNREACH, unix.ENETDOWN,
		unix.EADDRNOTAVAIL, unix.ESTALE, unix.ECONNRESET, unix.EIO, unix.EAGAIN, unix.EINTR, fault.Unavailable}
)

// mountError chooses the fault kind of a failed mount. A child that did not start or was killed
// has not rejected the mount.
func mountError(err error, source, target string) error {
	if isContextError(err) {
		return err
	}
	child := new(run.Error)
	if errors.As(err, &child) && child.Code < 0 ||
		slices.ContainsFunc(temporaryMessages, func(text string) bool { return strings.Contains(run.Stderr(err), text) }) ||
		slices.ContainsFunc(temporaryErrors, func(target error) bool { return errors.Is(err, target) }) {
		return fault.New(fault.Unavailable, "mount %s at %s: %w", source, target, err)
	}
	return fault.New(fault.Precondition, "mount %s at %s: %w", source, target, err)
}

func isContextError(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// DeviceNumber returns the major and minor numbers of a block device. It does not open the
// device, so the call cannot hang on an unresponsive disk.
func DeviceNumber(path string) (major, minor int, err error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return 0, 0, &os.PathError{Op: "stat", Path: path, Err: err}
	}
	if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, 0, &os.PathError{Op: "stat", Path: path, Err: errors.New("not a block device")}
	}
	return int(unix.Major(st.Rdev)), int(unix.Minor(st.Rdev)), nil
}

// sourceNumber returns the device number of a mount source, or false if the source
// is not the absolute path of a block device.
func sourceNumber(source string) (major, minor int, ok bool) {
	if !filepath.IsAbs(source) {
		return 0, 0, false
	}
	major, minor, err := DeviceNumber(source)
	return major, minor, err == nil
}
