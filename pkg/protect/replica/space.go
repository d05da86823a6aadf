package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/protect/replica/shed"
)

const (
	// spaceInterval is how often an active copy reads its free space.
	spaceInterval = 5 * time.Second
	// interruptTimeout limits the wait for an interrupted round.
	interruptTimeout = 2 * time.Minute
)

// watchSpace calls CheckSpace until ctx ends.
func (p *Pool) watchSpace(ctx context.Context) {
	op.Every(ctx, spaceInterval, func() bool {
		if err := p.CheckSpace(ctx); ctx.Err() == nil && p.logOnce.IsNewError("space", err) {
			p.log.WithError(err).Error("cannot free the space of the rounds' snapshots, will retry")
		}
		return true
	})
}

// CheckSpace replaces snapshots of rounds by bookmarks if an active pool needs their space: see
// shed.Choose. It interrupts a round for that, but never a migration. Its calls must not overlap.
func (p *Pool) CheckSpace(ctx context.Context) error {
	if !p.hasRounds.Load() || p.migrations.Load() > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	pressure, err := p.Served.Pressure(ctx)
	if pressure.IsLow {
		p.releasePins()
	}
	// A full pool could not create the bookmarks, so they come early if no round will free the space.
	staysLow := pressure.IsLow && !p.expectsRound()
	isAtRisk := pressure.IsCritical() || staysLow
	if err != nil || !isAtRisk || !p.pace.IsDue(pressure) {
		return err
	}
	p.pace.Note(pressure)
	tree, err := p.tree(ctx)
	if err != nil {
		return err
	}
	if len(shed.Choose(tree, pressure, p.expectsRound())) > 0 {
		return p.shed(ctx, pressure)
	}
	if !p.expectsRound() {
		_, err = shed.Mark(ctx, p.cfg.ZFS, tree.Volumes()) // shed.Replace retries each refused bookmark
	}
	return err
}

// releasePins lets the scheduled snapshots expire that a failed round has kept for its streams. They share the data of the
// rounds' snapshots, so shedding would free nothing. A running round keeps its pins.
func (p *Pool) releasePins() {
	if p.sending.TryAcquire(1) {
		defer p.sending.Release(1)
		p.Served.PinSnapshots(nil)
	}
}

func (p *Pool) expectsRound() bool { return p.Status().Host != "" && !p.isStandbyDown.Load() }

// shed reads the pool again, because a round may have ended meanwhile.
func (p *Pool) shed(ctx context.Context, pressure room.Pressure) error {
	p.interruptRound(fault.New(fault.Exhausted, "the round was stopped, because pool %s needs the space of its snapshots: free up space", p.Name))
	wait, cancel := context.WithTimeout(ctx, interruptTimeout)
	defer cancel()
	unlock, err := p.lockSending(wait)
	if err != nil {
		return fmt.Errorf("cannot wait for the end of a round: %w", err)
	}
	defer unlock()
	return p.change(ctx, func(ctx context.Context, l *local) error {
		tree, err := p.tree(ctx)
		chosen := shed.Choose(tree, pressure, p.expectsRound())
		if err != nil || !l.isActive() || len(chosen) == 0 {
			return err
		}
		role := l.role
		role.Shed = cmp.Or(role.Shed, time.Now().UTC())
		unstored := p.store(ctx, l, role)
		unmarked, err := shed.Replace(ctx, p.cfg.ZFS, chosen)
		if unstored != nil { // a full pool may have room for the property only now
			unstored = p.store(ctx, l, role)
		}
		if len(unmarked) > 0 {
			p.log.WithField("snapshots", unmarked).Warn("cannot create bookmarks; the next round may send this volume in full")
		}
		if err == nil {
			p.pace = shed.Pace{}
			p.log.WithField("snapshots", manifest.Names(chosen.RoundSnapshots(record.RoundPrefix))).Warn("shedding the snapshots of rounds because the pool needs the space")
		}
		return errors.Join(unstored, err, p.Measure(ctx))
	})
}

// interruptible returns a context for a standing round, which interruptRound ends. The caller must hold p.sending.
func (p *Pool) interruptible(ctx context.Context) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	p.endRound.Store(&cancel)
	return ctx, func() { cancel(nil) }
}

func (p *Pool) interruptRound(cause error) {
	if cancel := p.endRound.Load(); cancel != nil {
		(*cancel)(cause)
	}
}

// showShed reports that the active copy lacks snapshots that it has shared with another copy.
func (p *Pool) showShed(l local) {
	if !l.isActive() || l.role.Shed.IsZero() {
		p.setConcerns(ofSpace)
		return
	}
	remedy := fmt.Sprintf("run `tarn pool sync %s`", p.Name)
	if !p.standbyOf(l.role).IsValid() {
		remedy = fmt.Sprintf("migrate the pool, or run `tarn pool forget %s` if it stays here", p.Name)
	}
	p.setConcerns(ofSpace, fmt.Sprintf("pool %s was nearly full at %s, and gave up snapshots that it shared with its other copy, so after a promotion the way back to this host is a full copy: free up space, and %s",
		p.Name, l.role.Shed.Format(time.RFC3339), remedy))
}
