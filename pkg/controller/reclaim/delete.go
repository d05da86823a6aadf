package reclaim

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
)

// Delete deletes a volume. It succeeds if the volume does not exist or was not created by
// this driver.
//
// A volume that has snapshots or clones cannot be destroyed yet, so it is renamed to a
// hidden dataset, called a tombstone. The volume name can then be reused, and the snapshots
// and clones remain usable. A volume that goes to the trash always becomes a tombstone.
//
// Delete returns fault.Precondition while the volume is published or in use.
func (rc *Reclaimer) Delete(ctx context.Context, volumeID string) error {
	return rc.DeleteFor(ctx, volumeID, "")
}

// DeleteFor is Delete for a call from a known cluster. A volume with rebind then belongs to that cluster, even if
// it was created before Tarn recorded clusters.
func (rc *Reclaimer) DeleteFor(ctx context.Context, volumeID, cluster string) error {
	id, err := rc.pools.ParseVolumeID(volumeID)
	if err != nil {
		return fault.IgnoreNotFound(err)
	}
	// Cancel a copy that is still running for this volume.
	rc.pools.Find(id.Pool).Index.CancelCopy(id)
	if err := rc.pools.AwaitSnapshots(ctx, id.Pool); err != nil {
		return err
	}
	return rc.pools.Change(op.Spec{What: "DeleteVolume"}, id).Do(ctx, func(ctx context.Context) error {
		p, r, err := rc.pools.LoadForRemoval(ctx, id)
		if fault.Kind(err) == fault.NotFound {
			return rc.destroyer.DeleteCopy(ctx, id)
		}
		if err != nil {
			return err
		}
		if nodes := r.Nodes(); len(nodes) > 0 {
			return fault.New(fault.Precondition, "volume %s is published to %s: unpublish it first", id, strings.Join(nodes, ", "))
		}
		if r, err = rc.recordCluster(ctx, r, cluster); err != nil {
			return err
		}
		if err := rc.remove(ctx, p, r); err != nil {
			return err
		}
		return rc.destroyer.DeleteCopy(ctx, id)
	})
}

func (rc *Reclaimer) recordCluster(ctx context.Context, r *record.Volume, cluster string) (*record.Volume, error) {
	if cluster == "" || !r.Policy.Rebind || r.Assignment().Cluster == cluster {
		return r, nil
	}
	list, err := record.Assignment{Cluster: cluster, Former: cluster, Turn: r.Assignment().Turn}.Settings()
	if err == nil {
		err = rc.cfg.ZFS.SetAll(ctx, r.Dataset.Name, list)
	}
	if err != nil {
		return nil, pool.WrapError(err, "record the cluster of volume %s", r.ID)
	}
	_, r, err = rc.pools.LoadForRemoval(ctx, r.ID)
	return r, err
}

// makeIdle ends the jobs and the exports of an unpublished volume.
func (rc *Reclaimer) makeIdle(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if err := p.InterruptJobs(ctx, r.ID, "the deletion of the volume"); err != nil {
		return err
	}
	if err := rc.publisher.Unexport(ctx, p, r); err != nil {
		return err
	}
	return rc.publisher.Local().EnsureUnused(ctx, p, r)
}

// remove unexports, unmounts and destroys a volume. Each step is idempotent.
func (rc *Reclaimer) remove(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if err := rc.makeIdle(ctx, p, r); err != nil {
		return err
	}
	keep := rc.bin.Retention(r)
	if goesToTrash := keep.Time > 0 || keep.IsUnknown || r.HasOpenImport(); goesToTrash {
		return rc.destroyer.RemoveDataset(ctx, p, r, rc.bin.Put)
	}
	return rc.guard.WithRoom(ctx, func() error { return rc.destroyer.RemoveDataset(ctx, p, r, rc.destroyer.DestroyOrHide) }, room.NeedsBytes(p, 0))
}
