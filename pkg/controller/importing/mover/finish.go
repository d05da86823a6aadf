package mover

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export/oldtarget"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func (c *call) finish(ctx context.Context) error {
	if c.pool == nil {
		return refusal("%s is still below its old parent: repeat the import", c.dataset.Name)
	}
	if c.journal == nil {
		return nil
	}
	if disk := c.journal.Disk; disk != nil && !c.isOriginal() {
		c.note("the pool has migrated, so remove the target %s on its first host with targetcli", disk.Target())
	} else if disk != nil {
		err := c.changeTarget(ctx, func(k oldtarget.Kernel) error { return k.RemoveTarget(*disk) })
		if fault.Kind(err) == fault.Precondition {
			c.note("%v, so it stays", err)
		} else if err != nil {
			return err
		}
	}
	if c.answer.IsDeleted {
		c.note("the volume is in the trash, where it does not expire: to destroy its data and free its space, run `zfs destroy %s`, and then empty it from the trash", c.dataset.Name+safetySnapshot)
		return c.dropJournal(ctx)
	}
	return c.forget(ctx)
}

// forget removes the last traces of the import from the dataset.
func (c *call) forget(ctx context.Context) error {
	if err := c.dropSafetySnapshot(ctx); err != nil {
		return err
	}
	return c.dropJournal(ctx)
}

func (c *call) dropSafetySnapshot(ctx context.Context) error {
	name := c.dataset.Name + safetySnapshot
	if err := c.ZFS.DestroyDeferred(ctx, name); !errors.Is(err, zfs.ErrNotExist) {
		return pool.WrapError(err, "destroy %s", name)
	}
	return nil
}

func (c *call) dropJournal(ctx context.Context) error {
	return pool.WrapError(c.ZFS.Inherit(ctx, c.dataset.Name, volume.PropImport), "end the import of %s", c.dataset.Name)
}
