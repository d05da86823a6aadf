package provision

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// RecordClaim replaces the recorded owner of a volume. It does nothing if the volume no longer
// exists with the given UUID.
func (pr *Provisioner) RecordClaim(ctx context.Context, b report.Binding) error {
	id, err := pr.pools.ParseVolumeID(b.VolumeID)
	if err != nil {
		return err
	}
	o := volume.Owner{Claim: record.TruncateName(b.Claim), Namespace: record.TruncateName(b.Namespace), Volume: record.TruncateName(b.PersistentVolume)}
	spec := op.Spec{What: "record claim", Keys: []string{id.String()}, Detached: true, Wait: pool.LockWait, Background: true}
	return pr.pools.Operation(id.Pool, spec).Do(ctx, func(ctx context.Context) error {
		p, r, err := pr.pools.Load(ctx, id, pool.AnyState)
		if err != nil || r.UUID != b.UUID || record.ReadOwner(r.Dataset) == o {
			return fault.IgnoreNotFound(err)
		}
		if err := pr.cfg.ZFS.SetAll(ctx, r.Dataset.Name, record.OwnerSettings(o)); err != nil {
			return pool.WrapError(err, "record the claim of volume %s", id)
		}
		p.Index.SetClaim(r.Dataset.Name, index.Claim{Owner: o, Assignment: r.Assignment()})
		pr.pools.Log(id).WithField("owner", o.String()).Info("recorded the volume's new claim")
		return nil
	})
}

// indexClaim lets a rebind find the new volume before the next reconcile.
func (c creation) indexClaim(p *pool.Pool) {
	p.Index.SetClaim(p.Dataset(c.id.Component), index.Claim{Owner: c.owner, Assignment: c.request.Assignment})
}
