package nvme

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// Detach implements attach.Attacher. It returns fault.Precondition if the disk is in use. It does not
// wait for a lost target.
func (a *Attacher) Detach(ctx context.Context, t attach.Target) error {
	return a.change(ctx, t.NQN, func() error { return a.detach(ctx, t) })
}

func (a *Attacher) detach(ctx context.Context, t attach.Target) error {
	at, err := a.attachment(t)
	if err != nil {
		return err
	}
	if err := a.removeLogicalVolumes(ctx, at); err != nil {
		return err
	}
	if err := a.checkUnmounted(ctx, at); err != nil {
		return err
	}
	return a.remove(ctx, t, at)
}

func (a *Attacher) remove(ctx context.Context, t attach.Target, at attachment) (err error) {
	works := at.isGuarded && at.work()
	if works && !at.guard.Table.IsReadOnly {
		if works, err = a.flush(ctx, t, at); err != nil {
			return err
		}
	}
	if !works {
		// Waiting I/O keeps the guard open until the last controller is gone.
		if err := a.disconnect(ctx, t); err != nil {
			return err
		}
	}
	if err := a.removeGuard(ctx, at); err != nil {
		return err
	}
	return a.disconnect(ctx, t)
}

// flush returns false if the last path fails first. A disconnect alone does not flush the target's cache.
func (a *Attacher) flush(ctx context.Context, t attach.Target, at attachment) (works bool, err error) {
	done := make(chan error, 1)
	go func() { done <- a.driver.flush(at.guard.Path()) }()
	err = await(ctx, a.deviceTimeout, func() error {
		if works = len(done) > 0; works {
			return nil
		}
		if all, err := a.controllers(t.NQN); !all.work() {
			return err
		}
		return errors.New("the target does not respond")
	})
	if works {
		err = <-done
	}
	if err != nil {
		return false, fault.New(fault.Unavailable, "cannot flush disk %s: %w", at.guardDevice(), err)
	}
	return works, nil
}

// Sever implements attach.Severer. The guard remains until Detach, so no other disk gets its number.
func (a *Attacher) Sever(ctx context.Context, t attach.Target) error {
	return a.change(ctx, t.NQN, func() error { return a.disconnect(ctx, t) })
}

// disconnect deletes all controllers, and verifies that they are gone.
func (a *Attacher) disconnect(ctx context.Context, t attach.Target) error {
	defer a.directories.Delete(t.NQN)
	all, err := a.controllers(t.NQN)
	if err := errors.Join(err, a.delete(all)); err != nil {
		return err
	}
	return await(ctx, a.deviceTimeout, func() error {
		left, err := a.controllers(t.NQN)
		if len(left) > 0 {
			return fault.New(fault.Unavailable, "controller %s of %s still exists after its deletion (%s)", left[0].name, t.NQN, left[0].state)
		}
		return err
	})
}

// delete works in parallel, because one deletion can wait for I/O that another controller holds.
func (a *Attacher) delete(all controllers) error {
	return inParallel(all, func(c controller) error {
		if c.isLive() {
			// The deletion of a live controller stops its keep-alive, and then waits a minute for a silent target to
			// confirm the shutdown (nvme_disable_ctrl). A request that times out marks the controller as lost first.
			_, _ = a.driver.blocks(c) // the deletion follows in any case
		}
		if err := a.driver.set(c, "delete_controller", "1"); err != nil {
			return fault.New(fault.Unavailable, "cannot delete controller %s of %s: %w", c.name, c.nqn, err)
		}
		return nil
	})
}
