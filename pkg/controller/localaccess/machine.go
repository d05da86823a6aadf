package localaccess

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Machine is the storage host.
type Machine interface {
	// ID stays the same across reboots.
	ID() (string, error)
	// Obstacle returns the reason why no volume of a kind can be local, or "".
	Obstacle(volume.Kind) string
	// KernelRelease returns the output of `uname -r`.
	KernelRelease() (string, error)
	// HasFilesystem is that of blockdev.Zvols.
	HasFilesystem(zvol string) (bool, error)
	ImportID(dataset string) (string, error)
	// PrepareDisk waits for the device of a zvol, and write-protects it for a read-only grant.
	PrepareDisk(ctx context.Context, g grant.Grant, sizeBytes int64) error
	// fence.Fence documents the remaining methods.
	Writers(context.Context, grant.Grant) ([]string, error)
	Users(context.Context, grant.Grant) ([]string, error)
	FormerReaders(ctx context.Context, datasets []string) ([]string, error)
	Release(context.Context, grant.Grant) error
	Flush(grant.Grant) (wasRefused bool, err error)
	Evict(context.Context, grant.Grant) error
}

// Linux implements Machine.
type Linux struct {
	fence.Fence
	Zvols *zvol.Opener
}

// ID includes the host name, because cloned machines often share their machine-id(5).
func (Linux) ID() (string, error) {
	id, err := os.ReadFile("/etc/machine-id")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	name, err := os.Hostname()
	return string(id) + name, err
}

// Obstacle implements Machine.
func (Linux) Obstacle(kind volume.Kind) string {
	// This call is from Linux 5.12. Older kernels drop the write protection of a zvol when it is opened.
	if errors.Is(unix.MountSetattr(-1, "", 0, &unix.MountAttr{}), unix.ENOSYS) {
		return "local access needs Linux 5.12"
	}
	if mode, err := os.ReadFile("/sys/fs/selinux/enforce"); err == nil && string(mode) == "1" && kind == volume.Filesystem {
		return "SELinux is enforcing, and a second mount of a dataset cannot have its own label"
	}
	return ""
}

// KernelRelease implements Machine.
func (Linux) KernelRelease() (string, error) {
	var name unix.Utsname
	err := unix.Uname(&name)
	return unix.ByteSliceToString(name.Release[:]), os.NewSyscallError("uname", err)
}

// HasFilesystem implements Machine.
func (m Linux) HasFilesystem(zvol string) (bool, error) {
	return blockdev.NewZvols(m.Runner).HasFilesystem(zvol)
}

// ImportID calls zfs.ImportID.
func (Linux) ImportID(dataset string) (string, error) { return zfs.ImportID(dataset) }

// PrepareDisk implements Machine.
func (m Linux) PrepareDisk(ctx context.Context, g grant.Grant, sizeBytes int64) error {
	isServed := func() (bool, error) { return false, nil }
	return m.Zvols.With(ctx, zvoldev.Link(g.Dataset), sizeBytes, isServed, func(d zvol.Device) error {
		if !g.ReadOnly {
			return nil
		}
		return fence.Protect(d.Path, true)
	})
}
