package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

// ApplyRollback applies a confirmed request; see rollback.Reverter.Apply.
type ApplyRollback func(context.Context, rollback.Request) (rollback.Plan, error)

// WithRollback calls fn with the proposal for a rollback, and with the function that applies it. The
// volume can be given by any of its names. The running daemon does the work. If no daemon is
// running, this process does.
func WithRollback(ctx context.Context, c config.Config, log logrus.FieldLogger, t rollback.Target, fn func(rollback.Proposal, ApplyRollback) error) error {
	// Return fn's error as the result. As an error, it would repeat fn if the daemon stops during fn.
	fnErr, err := inDaemonOrHere(c, log, func(socket string) (fnErr, err error) {
		proposal, apply, err := planInDaemon(ctx, socket, t)
		if err != nil {
			return nil, err
		}
		return fn(proposal, apply), nil
	}, func(p *Passive) (fnErr, err error) {
		proposal, apply, err := planHere(ctx, p.Service, t)
		if err != nil {
			return nil, err
		}
		return fn(proposal, apply), nil
	})
	return errors.Join(fnErr, err)
}

func planInDaemon(ctx context.Context, socket string, t rollback.Target) (rollback.Proposal, ApplyRollback, error) {
	proposal, err := api.PlanRollback.Call(ctx, socket, t, nil)
	return proposal, func(ctx context.Context, r rollback.Request) (rollback.Plan, error) {
		plan, err := api.ApplyRollback.Call(ctx, socket, r, nil)
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w: a rollback that has begun continues in the daemon; see its log", err)
		}
		return plan, err
	}, err
}

// planHere releases the pool after planning, so that an unanswered question does not keep a starting
// daemon from its volumes.
func planHere(ctx context.Context, volumes *controller.Service, t rollback.Target) (proposal rollback.Proposal, _ ApplyRollback, err error) {
	if t.VolumeID, err = volumes.Pools().FindVolume(ctx, t.VolumeID); err != nil {
		return proposal, nil, err
	}
	if err = openForRollback(ctx, volumes, t.VolumeID); err == nil {
		proposal, err = volumes.Reverter().Plan(ctx, t)
	}
	return proposal, func(ctx context.Context, r rollback.Request) (rollback.Plan, error) {
		if err := openForRollback(ctx, volumes, r.VolumeID); err != nil {
			return rollback.Plan{}, err
		}
		return volumes.Reverter().Apply(ctx, r)
	}, errors.Join(err, volumes.Close())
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
			"repeat the command with the daemon's configuration, and restart an older daemon with this version", id, p.Name)
	} else if err != nil {
		return err
	}
	p.Locate() // a drained pool then refuses every operation
	return p.Open(ctx)
}
