package controller

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Binding describes the claim to which a volume's PersistentVolume is bound.
type Binding struct{ VolumeID, UUID, Namespace, Claim, PersistentVolume string }

// RecordClaim replaces the recorded owner of a volume. It does nothing if the volume no longer
// exists with the given UUID.
func (s *Service) RecordClaim(ctx context.Context, b Binding) error {
	id, err := s.pools.ParseVolumeID(b.VolumeID)
	if err != nil {
		return err
	}
	o := volume.Owner{Claim: record.TruncateName(b.Claim), Namespace: record.TruncateName(b.Namespace), Volume: record.TruncateName(b.PersistentVolume)}
	spec := op.Spec{What: "record claim", Keys: []string{id.String()}, Detached: true, Wait: pool.LockWait, Background: true}
	return s.pools.Operation(id.Pool, spec).Do(ctx, func(ctx context.Context) error {
		_, r, err := s.pools.Load(ctx, id, pool.AnyState)
		if err != nil || r.UUID != b.UUID || record.ReadOwner(r.Dataset) == o {
			return fault.IgnoreNotFound(err)
		}
		if err := s.cfg.ZFS.SetAll(ctx, r.Dataset.Name, record.OwnerSettings(o)); err != nil {
			return pool.WrapError(err, "record the claim of volume %s", id)
		}
		s.pools.Log(id).WithField("owner", o.String()).Info("recorded the volume's new claim")
		return nil
	})
}
