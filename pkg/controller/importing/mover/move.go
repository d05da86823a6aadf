package mover

import (
	"cmp"
	"context"
	"errors"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// safetySnapshot has the data as the old driver left it. It counts as another tool's snapshot, so no schedule expires it.
const safetySnapshot = "@" + record.ImportSnapshot

// keptSnapshot starts the name of a safety snapshot after an undo.
const keptSnapshot = "@before-tarn."

func (c *call) prepare(ctx context.Context) error {
	if c.pool != nil {
		return nil
	}
	permit, err := c.admitSnapshot(ctx) // the snapshots of other claims have taken space since the check
	if err != nil {
		return err
	}
	c.journal = cmp.Or(c.journal, &journal{From: c.dataset.Name, GUID: guidOf(c.dataset), Properties: map[string]string{}})
	name := c.dataset.Name + safetySnapshot
	// Until the move begins, the workload can run again, so the snapshot of an earlier attempt may be outdated.
	if len(c.journal.Properties) == 0 {
		if err := c.ZFS.Destroy(ctx, name); err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return pool.WrapError(err, "replace the snapshot %s", name)
		}
	}
	if err := permit.Take(ctx, c.ZFS, name); err != nil && !errors.Is(err, zfs.ErrExists) {
		return pool.WrapError(err, "take the snapshot %s", name)
	}
	snapshot, err := c.ZFS.Get(ctx, name)
	if err != nil {
		return pool.WrapError(err, "read %s", name)
	}
	c.journal.Since = snapshot.Bytes("createtxg")
	return c.remember(ctx)
}

func (c *call) move(ctx context.Context) error {
	if err := c.require(ctx, c.checkImport); err != nil || c.pool != nil {
		return err
	}
	if c.journal == nil {
		return refusal("another command has undone the import of %s", c.dataset.Name)
	}
	pools := c.Volumes.Pools()
	id, err := pools.ParseVolumeID(c.answer.Handle)
	if err != nil {
		return err
	}
	return pools.Change(op.Spec{What: "import"}, id).Do(ctx, func(ctx context.Context) error { return c.moveInto(ctx, pools.Find(id.Pool), id) })
}

func (c *call) moveInto(ctx context.Context, p *pool.Pool, id volume.ID) error {
	request, err := c.adoption()
	if err != nil {
		return err
	}
	c.journal.SizeBytes = request.SizeBytes
	if err := c.removeOldShare(ctx); err != nil {
		return err
	}
	if err := c.detachFromParent(ctx, p); err != nil {
		return err
	}
	if _, err := c.Adopter.Adopt(ctx, request); err != nil {
		return err
	}
	c.Log.WithFields(logrus.Fields{"volume": id.String(), "dataset": c.dataset.Name}).Info("imported volume")
	_, r, err := c.Volumes.Pools().Load(ctx, id, pool.OnlyUsable)
	if err != nil {
		return err
	}
	p.Index.SetClaim(r.Dataset.Name, index.Claim{Owner: request.As, Assignment: r.Assignment()})
	_, err = p.ListVolumes(ctx) // starts the schedules before the next reconcile
	return errors.Join(err, c.Volumes.Trash().PrepareFor(ctx, p, r.Policy))
}
