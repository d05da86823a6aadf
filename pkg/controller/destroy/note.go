package destroy

import (
	"context"
	"errors"

	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// noteForCopies allows the standbys of a pool to destroy their copy of a volume.
func (ds *Destroyer) noteForCopies(ctx context.Context, r *record.Volume) error {
	p, uuid := ds.pools.Find(r.ID.Pool), record.UUIDOf(r.Dataset)
	if p == nil || !p.ImportState().Role.IsCopied() || !volume.ValidUUID(uuid) {
		return nil
	}
	name := p.Dataset(record.IncomingDir)
	stored, _ := ds.listLocks.LoadOrStore(name+" "+record.DestroyedProperty(uuid), semaphore.NewWeighted(1))
	lock := stored.(*semaphore.Weighted)
	if err := lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer lock.Release(1)
	incoming, err := ds.cfg.ZFS.Get(ctx, name)
	if errors.Is(err, zfs.ErrNotExist) {
		err = ds.pools.CreateContainer(ctx, name)
	}
	if s, isNew := record.DestroyedSetting(incoming, uuid); err == nil && isNew {
		return ds.cfg.ZFS.Set(ctx, name, s)
	}
	return err
}
