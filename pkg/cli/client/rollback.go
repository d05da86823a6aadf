package client

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
)

// lockingReverter rolls back without a daemon, so it locks the pool itself.
type lockingReverter struct{ volumes *controller.Service }

// Plan releases the pool afterwards, so that an unanswered question does not keep a starting daemon from its volumes.
func (l lockingReverter) Plan(ctx context.Context, t rollback.Target) (proposal rollback.Proposal, err error) {
	if err = openForRollback(ctx, l.volumes, t.VolumeID); err == nil {
		proposal, err = l.volumes.Reverter().Plan(ctx, t)
	}
	return proposal, errors.Join(err, l.volumes.Close())
}

func (l lockingReverter) Apply(ctx context.Context, r rollback.Request) (rollback.Plan, error) {
	if err := openForRollback(ctx, l.volumes, r.VolumeID); err != nil {
		return rollback.Plan{}, err
	}
	return l.volumes.Reverter().Apply(ctx, r)
}

// openForRollback locks and opens the pool of a volume, unless the pool is drained.
func openForRollback(ctx context.Context, volumes *controller.Service, volumeID string) error {
	id, err := volumes.Pools().ParseVolumeID(volumeID)
	if err != nil {
		return err
	}
	p := volumes.Pools().Find(id.Pool)
	if err := p.Acquire(); errors.Is(err, fault.Unavailable) {
		return fault.New(fault.Unavailable, "cannot roll back volume %s: another process serves pool %q, but did not answer this command: "+
			"repeat the command with the daemon's configuration", id, p.Name)
	} else if err != nil {
		return err
	}
	p.Locate() // a drained pool then refuses every operation
	return p.Open(ctx)
}
