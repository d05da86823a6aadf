package nvme

import (
	"cmp"
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// Attach implements attach.Attacher. One working portal is enough, even with Target.Multipath.
func (a *Attacher) Attach(ctx context.Context, t attach.Target, c *chap.Credentials) (attach.Device, error) {
	err := a.Ready(ctx)
	if err == nil && c != nil {
		err = abandonable(ctx, a.checkAuthentication)
	}
	if err != nil {
		return attach.Device{}, err
	}
	var isReused bool
	err = a.change(ctx, t.NQN, func() error {
		at, err := a.attachment(t)
		if isReused = at.isGuarded && at.work() && at.guard.Table.IsReadOnly == t.ReadOnly; err != nil || isReused {
			return err
		}
		return a.replace(ctx, t, at, keysFor(c))
	})
	if err == nil && isReused {
		err = a.Rescan(ctx, t)
	}
	if err != nil {
		return attach.Device{}, err
	}
	d, ok, err := a.Find(ctx, t)
	if err == nil && !ok {
		err = fault.New(fault.Unavailable, "the disk of %s vanished", t.NQN)
	}
	return d, err
}

// replace removes an unusable attachment, and creates a new one. It never puts a new disk under
// an old guard, because the guard's users have missed writes.
func (a *Attacher) replace(ctx context.Context, t attach.Target, old attachment, k keys) error {
	if len(old.controllers) > 0 || old.guard.Name != "" {
		if err := errors.Join(a.removeLogicalVolumes(ctx, old), a.checkUnused(ctx, old)); err != nil {
			return fault.New(fault.Unavailable, "cannot replace the earlier connection: %v, or wait for the target to respond", err)
		}
		if err := a.remove(ctx, t, old); err != nil {
			return err
		}
	}
	err := a.build(ctx, t, k)
	if err != nil {
		return errors.Join(err, a.detach(context.WithoutCancel(ctx), t))
	}
	return nil
}

func (a *Attacher) build(ctx context.Context, t attach.Target, k keys) error {
	r, err := a.newRepair(t, nil, func() (keys, error) { return k, nil })
	if err != nil {
		return err
	}
	if err := r.run(ctx, true); err != nil || !r.spares.work() {
		return cmp.Or(err, ctx.Err(), r.refusals, r.silences, fault.New(fault.Unavailable, "no host serves %s", t.NQN))
	}
	if err := a.createGuard(ctx, t, r.paths); err != nil {
		return err
	}
	at, err := a.attachment(t)
	if err != nil {
		return err
	}
	return errors.Join(a.checkGuard(at), a.dropReadOnlyFlushes(at))
}

// Find implements attach.Attacher. It sends no I/O to the disk.
func (a *Attacher) Find(_ context.Context, t attach.Target) (attach.Device, bool, error) {
	at, err := a.attachment(t)
	if err != nil || !at.isGuarded {
		return attach.Device{}, false, err
	}
	if err := a.checkSerial(t, at.disk()); err != nil {
		return attach.Device{}, false, err
	}
	return attach.Device{Path: at.guard.Path(), Major: at.guard.Major, Minor: at.guard.Minor}, true, nil
}

// Reachable implements attach.Attacher.
func (a *Attacher) Reachable(_ context.Context, t attach.Target) error {
	_, err := a.working(t)
	return err
}

func (a *Attacher) working(t attach.Target) (attachment, error) {
	at, err := a.attachment(t)
	switch {
	case err != nil:
	case len(at.controllers) == 0:
		err = fault.New(fault.Precondition, "there is no connection to %s", t.NQN)
	case !at.isGuarded:
		err = fault.New(fault.Unavailable, "the connection to %s has no usable disk", t.NQN)
	case !at.work():
		err = fault.New(fault.Unavailable, "the connection to %s is lost (%s)", t.NQN, at.controllers[0].state)
	}
	return at, err
}
