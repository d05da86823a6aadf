package destroy

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Config holds the settings and dependencies of a Destroyer.
type Config struct {
	ZFS pool.ZFS
	// DeleteForeignSnapshots allows the driver to destroy snapshots that other tools created.
	// The driver does so only if the volume has been deleted and nothing else depends on it.
	DeleteForeignSnapshots bool
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
	Log       logrus.FieldLogger
}

// Destroyer destroys datasets, or keeps them as tombstones while something depends on them.
type Destroyer struct {
	cfg   Config
	pools *pool.Set
	keys  *keyring.Keyring

	// held has, for each pool, the keys of the tombstones that CleanTombstones found to have snapshots
	// that must be kept. Only the reconcile of that pool uses the inner map.
	held    map[*pool.Pool]map[string]bool
	logOnce op.LogOnce
	// listLocks has a semaphore for each list of destroyed volumes.
	listLocks sync.Map
}

// New returns a Destroyer.
func New(cfg Config, pools *pool.Set, keys *keyring.Keyring) *Destroyer {
	ds := &Destroyer{cfg: cfg, pools: pools, keys: keys, held: map[*pool.Pool]map[string]bool{}}
	for _, p := range pools.All() {
		ds.held[p] = map[string]bool{}
	}
	return ds
}

// DeleteCopy removes the volume's unfinished copy, if any.
func (ds *Destroyer) DeleteCopy(ctx context.Context, id volume.ID) error {
	p, err := ds.pools.Usable(id.Pool)
	if err != nil || !p.Index.MayHaveCopy(id) {
		return err
	}
	return p.DropIncoming(ctx, id)
}

// RemoveDataset unmounts a volume that has no export, and passes the volume to dispose.
func (ds *Destroyer) RemoveDataset(ctx context.Context, p *pool.Pool, r *record.Volume, dispose func(context.Context, *pool.Pool, *record.Volume) error) error {
	if r.IsEncrypted() {
		release, err := ds.keys.Lock(ctx, r.KeyLockID())
		if err != nil {
			return err
		}
		defer release()
	}
	if r.Dataset.Type() == zfs.Filesystem {
		if err := ds.pools.Unmount(ctx, r); err != nil {
			return err
		}
	}
	return dispose(ctx, p, r)
}

// DestroyOrHide destroys an unmounted volume. A volume with dependents becomes a tombstone.
func (ds *Destroyer) DestroyOrHide(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	err := ds.Destroy(ctx, r)
	if errors.Is(err, zfs.ErrDependents) {
		if err = ds.MoveToTombstones(ctx, p, r); err == nil && r.Trash == nil {
			ds.DropScheduled(ctx, r, p.Tombstone(r))
		}
		return err
	}
	if err != nil && !errors.Is(err, zfs.ErrNotExist) {
		return pool.WrapError(err, "delete volume %s", r.ID)
	}
	ds.DestroyUnusedTombstones(ctx, p, p.Index.RemoveVolume(r))
	return nil
}

// Destroy destroys the dataset. It retries while the dataset is busy, because programs such
// as udev open a zvol briefly to scan it.
func (ds *Destroyer) Destroy(ctx context.Context, r *record.Volume) error {
	if err := ds.destroyWhenIdle(ctx, r); err != nil {
		return err
	}
	// This comes second, because a full pool has room only now, and because a tombstone must not be listed.
	if err := ds.noteForCopies(ctx, r); err != nil {
		ds.pools.Log(r.ID).WithError(err).Warn("cannot record the deletion; a standby will report the volume as vanished")
	}
	return nil
}

func (ds *Destroyer) destroyWhenIdle(ctx context.Context, r *record.Volume) error {
	ctx, cancel := context.WithTimeout(ctx, pool.BusyTimeout)
	defer cancel()
	if err := ds.keys.PassKeyToRoot(ctx, r.Dataset); err != nil {
		return err
	}
	released := false
	var err error
	for range zfs.BusyBackoff.Attempts(ctx) {
		err = ds.destroyWithAutomatic(ctx, r)
		if !errors.Is(err, zfs.ErrBusy) {
			return err
		}
		if !released {
			if err := ds.pools.ReleaseBusy(ctx, r, ""); err != nil {
				return fault.New(fault.KindOr(err, fault.Precondition), "volume %s is still in use: %w", r.ID, err)
			}
			released = true
		}
	}
	return fault.New(fault.Precondition, "volume %s is still in use on the storage host: %w; find the process with `%s`", r.ID, err, findUsersCommand(r))
}

// findUsersCommand returns a shell command that lists the processes that keep an unmounted volume busy.
// A filesystem has no device, and fuser cannot find it, because only other mount namespaces still have it mounted.
func findUsersCommand(r *record.Volume) string {
	if r.Dataset.Type() == zfs.Volume {
		return "fuser -v '" + r.ZvolLink() + "'"
	}
	// The kernel writes a space in the name as \040 (mangle in fs/proc_namespace.c).
	return "grep -lsF ' zfs " + strings.ReplaceAll(r.Dataset.Name, " ", `\040`) + " ' /proc/*/mountinfo"
}
