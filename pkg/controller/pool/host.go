package pool

import (
	"context"
	"net/netip"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Host provides the operations on the storage host that are not part of the ZFS interface.
type Host interface {
	// Available returns the bytes that can be written below a dataset.
	Available(ctx context.Context, dataset string) (int64, error)
	// Freeing returns the bytes of destroyed datasets that the dataset's zpool has yet to free.
	Freeing(ctx context.Context, dataset string) (int64, error)
	// ZvolReservation returns the space that a thick zvol would reserve. It creates nothing.
	ZvolReservation(ctx context.Context, s zfs.Spec) (int64, error)
	Mounter
	// SetRoot sets the owner and mode of a mounted filesystem's root directory. It does nothing
	// unless the directory is empty, belongs to root and has mode 0755.
	SetRoot(ctx context.Context, dir string, r zfs.Root) error
	// ReleaseFilesystem makes the NFS server release the filesystem that is mounted at dir. alive
	// contains the addresses of clients whose state must not be dropped. If the filesystem is still
	// in use afterwards, the error names its users.
	ReleaseFilesystem(ctx context.Context, dir string, alive []netip.Addr) error
	// ReleaseDevice deactivates the LVM logical volumes that the host has activated on a zvol.
	// If the zvol is still in use afterwards, the error names its users.
	ReleaseDevice(ctx context.Context, dataset string) error
	// Users describes the targets, mounts and processes of this host that use a zvol's device.
	Users(ctx context.Context, dataset string) ([]string, error)
	// BlankBytes returns the value of logicalreferenced that a zvol had before its first write.
	BlankBytes(ctx context.Context, zvol zfs.Dataset) (int64, error)
	// LooksEmpty reports whether a dataset holds no data.
	LooksEmpty(ctx context.Context, d zfs.Dataset) (bool, error)
	Watcher
}

// Mounter mounts filesystems on the storage host.
type Mounter interface {
	// MountedAt returns the mount point of a filesystem, and whether it is mounted.
	MountedAt(ctx context.Context, dataset string) (string, bool, error)
	Mount(ctx context.Context, dataset, dir string, atime bool) error
	// MountNew is like Mount, but faster. The filesystem must be new and never have been renamed.
	MountNew(ctx context.Context, dataset, dir string, atime bool) error
	// FinishAccounting prepares an unmounted, encrypted filesystem that was received for its first
	// writable mount.
	FinishAccounting(ctx context.Context, dataset string) error
	// Remount changes the atime option of a mounted filesystem.
	Remount(ctx context.Context, dir string, atime bool) error
	// Unmount fails with zfs.ErrBusy while the filesystem is in use.
	Unmount(ctx context.Context, dir string) error
}

// Watcher reads the state of the storage host without changing it.
type Watcher interface {
	// PoolState returns the state of a dataset's pool as zpool(8) prints it, or zfs.ErrNotExist
	// if the pool is not imported. It runs no command and never blocks on the pool.
	PoolState(ctx context.Context, dataset string) (string, error)
	// PeekAvailable is like Available, but runs no command. The second result is false unless the
	// dataset is mounted.
	PeekAvailable(ctx context.Context, dataset string) (int64, bool, error)
	// IsMounting reports whether a `zpool import` or `zfs mount` is running on this host.
	IsMounting(ctx context.Context) (bool, error)
	// Mounts returns a map from dataset name to mount point for all mounted filesystems.
	Mounts(ctx context.Context) (map[string]string, error)
	// KeysMissing checks the direct children of the given dataset, and returns the children
	// whose encryption key is not loaded. It runs a single zfs command.
	KeysMissing(ctx context.Context, parent string) (map[string]bool, error)
}

// MovableHost provides the operations for pools that can move between hosts.
type MovableHost interface {
	// ImportID returns a value that changes with each import of a dataset's pool, or "" if the
	// pool is not imported. It runs no command and never blocks on the pool.
	ImportID(dataset string) (string, error)
	// PoolProperty returns a property of a dataset's pool.
	PoolProperty(ctx context.Context, dataset, property string) (string, error)
	// ReleasePool drops the NFS server's references to the filesystems that are mounted at dirs.
	// Clients of other filesystems keep their state.
	ReleasePool(ctx context.Context, dirs []string) error
}
