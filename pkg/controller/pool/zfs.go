package pool

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// ZFS is the part of pkg/linux/zfs that the controller uses.
type ZFS interface {
	Datasets
	Snapshots
	Rollbacks
	ZFSKeys
	// Inventory lists all datasets and snapshots below the parent dataset, including those that
	// other tools created. It runs one command, which reads zfs.InventoryProperties.
	Inventory(ctx context.Context, parent string) ([]zfs.Dataset, error)
	// FindByProperty finds the filesystems and zvols on which a user property is set. It returns
	// a map from property value to dataset name. A single command searches all imported pools.
	FindByProperty(ctx context.Context, property string) (map[string]string, error)
}

// Datasets reads and changes filesystems and zvols. Some methods also accept snapshots.
type Datasets interface {
	// Get runs a command that reads all properties.
	Get(ctx context.Context, name string) (zfs.Dataset, error)
	// Lookup normally starts no process, but reads only the properties of zfs.Dataset.Brief. A
	// Lookup that hangs in the kernel delays the daemon's exit, so periodic checks use Get.
	Lookup(ctx context.Context, name string) (zfs.Dataset, error)
	// Space normally starts no process, even for a missing dataset.
	Space(ctx context.Context, name string) (zfs.Space, error)
	// Inherited has the same limits as Lookup and normally starts no process.
	Inherited(ctx context.Context, filesystem string) (zfs.Inherited, error)
	Children(ctx context.Context, parent string) ([]zfs.Dataset, error)
	// ScanChildren is like Children, but has the same limits as Lookup and normally starts no
	// process. It passes each child to found, if possible before the listing has ended.
	ScanChildren(ctx context.Context, parent string, found func(zfs.Dataset)) ([]zfs.Dataset, error)
	Create(ctx context.Context, s zfs.Spec) error
	Destroy(ctx context.Context, name string) error
	Set(ctx context.Context, name string, s zfs.Setting) error
	Inherit(ctx context.Context, name, property string) error
	Rename(ctx context.Context, from, to string) error
	Attributes
}

// Attributes holds the operations for expanding and modifying a volume.
type Attributes interface {
	// GetWithParent is like Lookup, but also reads the parent dataset.
	GetWithParent(ctx context.Context, name string) (d, above zfs.Dataset, err error)
	// SetAll runs one command that sets the properties in the given order. If the command fails,
	// some of the properties might already be set.
	SetAll(ctx context.Context, name string, list []zfs.Setting) error
}

// Snapshots creates, lists, clones, copies and destroys snapshots.
type Snapshots interface {
	Snapshot(ctx context.Context, s zfs.SnapshotSpec) error
	Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error)
	// SnapshotEach and DestroyEach normally run one command, and return the failures by name.
	SnapshotEach(ctx context.Context, snapshots []string) (map[string]error, error)
	DestroyEach(ctx context.Context, snapshots []string) (map[string]error, error)
	// Timeline lists a parent, its children and their snapshots with zfs.TimelineProperties, oldest first.
	Timeline(ctx context.Context, parent string) ([]zfs.Dataset, error)
	// SnapshotUses lists all snapshots below the parent dataset, including those that other
	// tools created. Each entry reports the snapshot's clones and its number of ZFS holds.
	SnapshotUses(ctx context.Context, parent string) ([]zfs.Dataset, error)
	Clone(ctx context.Context, snapshot string, s zfs.Spec) error
	// Promote makes a clone the owner of its origin snapshot and of all older snapshots.
	Promote(ctx context.Context, clone string) error
	DestroyDeferred(ctx context.Context, snapshot string) error
	// Copy copies a snapshot into a new dataset, or resumes an interrupted copy.
	Copy(ctx context.Context, snapshot string, s zfs.Spec) error
	// DropCopy destroys a partial copy.
	DropCopy(ctx context.Context, dataset string) error
}

// Rollbacks has the ZFS operations that a rollback needs.
type Rollbacks interface {
	// History lists a dataset and its descendants with their snapshots and bookmarks, oldest first.
	// It runs one command, which reads zfs.HistoryProperties.
	History(ctx context.Context, dataset string) ([]zfs.Dataset, error)
	WrittenSince(ctx context.Context, snapshot string) (int64, error)
	DestroySnapshots(ctx context.Context, dataset string, names []string) error
	DestroyBookmark(ctx context.Context, dataset, name string) error
	// Rollback accepts only the newest snapshot. It does not check whether the dataset is in use.
	Rollback(ctx context.Context, snapshot string) error
}

// ZFSKeys loads, unloads and replaces the keys of encryption roots.
type ZFSKeys interface {
	KeyStates(ctx context.Context, parent string) (map[string]zfs.KeyState, error)
	KeyStatesOf(ctx context.Context, names []string) (map[string]zfs.KeyState, error)
	LoadKey(ctx context.Context, root string, key []byte) error
	CheckKey(ctx context.Context, root string, key []byte) error
	UnloadKey(ctx context.Context, root string) error
	ChangeKey(ctx context.Context, root string, key []byte) error
}
