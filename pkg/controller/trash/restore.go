package trash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// lockTrashed returns the pool of e, and a Runner that locks the volume and the trash. It also
// locks the pool for this process.
func (b *Bin) lockTrashed(what string, e report.TrashEntry) (*pool.Pool, op.Runner, error) {
	id, err := b.pools.ParseVolumeID(e.ID)
	if err != nil {
		return nil, nil, err
	}
	p := b.pools.Find(id.Pool)
	if of, _ := p.VolumeOf(e.Dataset); of != id || e.Dataset == p.Dataset(id.Component) {
		return nil, nil, fault.New(fault.Invalid, "dataset %q is not a deleted volume: use a volume from `tarn trash list`", e.Dataset)
	}
	return p, b.pools.Change(op.Spec{What: what, Keys: []string{LockKey(p)}}, id), p.Acquire()
}

// readTrashed returns the current record of e, or nil if e is no longer in the trash.
func (b *Bin) readTrashed(ctx context.Context, p *pool.Pool, e report.TrashEntry) (*record.Volume, error) {
	d, err := b.cfg.ZFS.Get(ctx, e.Dataset)
	if err != nil && !errors.Is(err, zfs.ErrNotExist) {
		return nil, pool.WrapError(err, "read %s", e.Dataset)
	}
	id, _ := p.VolumeOf(e.Dataset)
	if r, ours := record.Read(id, d); ours && r.Trash != nil {
		return r, nil
	}
	return nil, nil
}

// Discard removes a volume from the trash for good. It succeeds if the volume has left the trash.
func (b *Bin) Discard(ctx context.Context, e report.TrashEntry) error {
	p, locked, err := b.lockTrashed("empty trash", e)
	if err != nil {
		return err
	}
	return locked.Do(ctx, func(ctx context.Context) error {
		r, err := b.readTrashed(ctx, p, e)
		if r == nil {
			return err
		}
		list, err := b.readTrash(ctx, p, []*record.Volume{r})
		if err != nil || len(list) == 0 {
			return err
		}
		if err := b.discard(ctx, p, list[0]); err != nil {
			return err
		}
		b.pools.Log(r.ID).Info("removed volume from the trash on request")
		return nil
	})
}

// Restored is the result of Restore.
type Restored struct {
	Volume   record.Recoverable `json:"volume"`
	Warnings []string           `json:"warnings"`
}

// Restore makes a deleted volume usable again, with its former ID and its snapshots. It returns
// fault.Exists if another dataset has taken the name.
func (b *Bin) Restore(ctx context.Context, e report.TrashEntry) (Restored, error) {
	p, locked, err := b.lockTrashed("restore", e)
	if err != nil {
		return Restored{}, err
	}
	if err := b.pools.AwaitSnapshots(ctx, p.Name); err != nil {
		return Restored{}, err
	}
	return op.Get(ctx, locked, func(ctx context.Context) (Restored, error) {
		r, err := b.readTrashed(ctx, p, e)
		if r == nil {
			return Restored{}, cmp.Or(err, fault.New(fault.NotFound, "volume %s is no longer in the trash: check `tarn volumes`", e.ID))
		}
		if err := b.renewChoice(ctx, p, r); err != nil {
			return Restored{}, err
		}
		return b.RestoreLocked(ctx, p, r)
	})
}

// renewChoice records that a user wants a volume back, so that no successor replaces it any longer. The volume itself
// replaces that successor only once a pod uses it.
func (b *Bin) renewChoice(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	previous := r.Choice()
	if needsNone := r.Use(time.Now()).IsUnused || !r.NeedsChoice(); needsNone && previous.Discarded.IsZero() {
		return nil
	}
	list, err := record.Choice{IsInformed: previous.IsInformed}.Following(r.UUID, previous, p.ImportState().Role.Generation).Settings()
	if err == nil {
		err = b.cfg.ZFS.SetAll(ctx, r.Dataset.Name, list)
	}
	return pool.WrapError(err, "restore volume %s", r.ID)
}

// CheckRestorable returns the reason why a volume cannot leave the trash, even if its name is free.
func CheckRestorable(p *pool.Pool, r *record.Volume) error {
	if _, why := r.Recoverable(); why != "" {
		return fault.New(fault.Precondition, "cannot restore volume %s: %s", r.ID, why)
	}
	if d := r.Dataset; !p.CanMove(d) && path.Dir(d.Name) != p.Parent {
		return fault.New(fault.Precondition, "cannot restore volume %s: its clone %s was promoted and now owns the key; run `zfs promote %s` and retry",
			r.ID, d.EncryptionRoot(), d.Name)
	}
	return nil
}

// takenError explains why the name of r is in use. It advises --undo only if both volumes have the same claim.
func takenError(r *record.Volume, successor zfs.Dataset) error {
	if next, isVolume := record.Read(r.ID, successor); !isVolume || !next.HasReplaced() {
		return fault.New(fault.Exists, "cannot restore volume %s: a newer volume or dataset has its name: see `tarn describe %[1]s`", r.ID)
	}
	if before, now := record.ReadOwner(r.Dataset), record.ReadOwner(successor); before.String() != now.String() {
		return fault.New(fault.Exists, "cannot restore volume %s, because it was replaced, and its claim has moved to %s: `tarn clone %s %s` copies its data; "+
			"for an empty volume, annotate a new claim %s with %s=%s", r.ID, now, r.UUID, record.TrashLabel, before, volume.RebindAnnotation, volume.RebindEmpty)
	}
	return fault.New(fault.Exists, "cannot restore volume %s, because it was replaced: run `tarn backup restore %[1]s --undo --from %s`", r.ID, r.UUID)
}

// RestoreLocked gives the tombstone r its original name. After an interruption, the volume is either
// still in the trash or usable. The caller must hold LockKey and the lock of the volume.
func (b *Bin) RestoreLocked(ctx context.Context, p *pool.Pool, r *record.Volume) (Restored, error) {
	if err := CheckRestorable(p, r); err != nil {
		return Restored{}, err
	}
	v, _ := r.Recoverable()
	result, to := Restored{Volume: v}, p.Dataset(r.ID.Component)
	if successor, err := b.cfg.ZFS.Get(ctx, to); err == nil {
		return result, takenError(r, successor)
	} else if !errors.Is(err, zfs.ErrNotExist) {
		return result, pool.WrapError(err, "restore volume %s", r.ID)
	}
	if err := endReads(ctx, p, r); err != nil {
		return result, err
	}
	if err := b.dropTrashSnapshots(ctx, r); err != nil {
		return result, pool.WrapError(err, "restore volume %s", r.ID)
	}
	if r.IsEncrypted() {
		release, err := b.keys.Lock(ctx, r.KeyLockID())
		if err != nil {
			return result, err
		}
		defer release()
	}
	warning, err := b.reserveAgain(ctx, p, r, to)
	if err != nil {
		return result, err
	}
	if warning != "" {
		result.Warnings = append(result.Warnings, warning)
	}
	if err := b.cfg.ZFS.Rename(ctx, r.Dataset.Name, to); err != nil && (errors.Is(err, zfs.ErrExists) || !b.pools.DatasetExists(ctx, to)) {
		return result, pool.WrapError(err, "restore volume %s", r.ID)
	}
	p.Index.RestoreTombstone(r, to)
	b.pools.Log(r.ID).Info("restored volume from the trash")
	if err := b.cfg.ZFS.Inherit(ctx, to, volume.PropDeleted); err != nil {
		result.Warnings = append(result.Warnings, fmt.Sprintf("volume %s keeps the unused property %s: %v", r.ID, volume.PropDeleted, err))
	}
	return result, nil
}
