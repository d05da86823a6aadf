package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"path"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/protect/replica/receive"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// receiver answers one call of another host.
type receiver struct {
	*Pool
	from netip.Addr
	data io.Reader
}

// incomingRound is a round that this host has prepared and not committed.
type incomingRound struct {
	*receive.Round
	// ctx ends the round's streams.
	ctx    context.Context
	cancel context.CancelFunc
}

// setIncoming ends the current incoming round, whose sender may have died. round can be nil.
func (p *Pool) setIncoming(round *receive.Round) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.incoming != nil {
		p.incoming.cancel()
	}
	p.incoming = nil
	if round != nil {
		ctx, cancel := context.WithCancel(context.Background())
		p.incoming = &incomingRound{round, ctx, cancel}
	}
}

func (p *Pool) findIncoming(name string) (*incomingRound, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.incoming == nil || p.incoming.Manifest.Round != name {
		return nil, fault.New(fault.Aborted, "the round has ended, because the daemon has restarted or another operation has begun")
	}
	return p.incoming, nil
}

// inspect returns the reasons why this host could not take over a pool. It changes nothing.
func (r receiver) inspect(ctx context.Context, m proposal) (reasons []string, err error) {
	l, err := r.read(ctx)
	if err == nil {
		err = r.admit(ctx, l, m.Sender)
	}
	if err != nil {
		return nil, err
	}
	above, usedBytes := l.parent, l.parent.Bytes("used")
	if !l.exists() {
		if above, err = r.cfg.ZFS.Get(ctx, path.Dir(r.Parent)); err != nil {
			return nil, err
		}
	}
	found := []error{r.checkSubscribed(m.Nodes), r.checkNoneVanished(), r.Served.CheckReady(ctx, nil), r.checkPasswords(m.Passwords)}
	for _, dir := range slices.Compact(append([]string{m.Sender.Mountpoint}, m.Mountpoints...)) {
		found = append(found, r.checkMountpoint(ctx, dir))
	}
	for _, e := range m.Encryption {
		if err := r.copyOf(l).CheckEncryption(above, e); err != nil {
			found = append(found, fmt.Errorf("the target cannot receive an encrypted volume: %w", err))
		}
	}
	if room := above.Bytes("available") + usedBytes; room < m.NeededBytes {
		found = append(found, fmt.Errorf("the copy needs %s, but the target has room for %s: free up space there", volume.Size(m.NeededBytes).Rounded(), volume.Size(room).Rounded()))
	} else if m.NeededBytes > usedBytes {
		found = append(found, r.copyOf(l).CheckRoom(ctx, m.NeededBytes-usedBytes))
	}
	for _, err := range found {
		if err != nil {
			reasons = append(reasons, err.Error())
		}
	}
	return reasons, nil
}

// follow makes this host a standby of the sender, and then calls fn. round can be empty.
func (r receiver) follow(ctx context.Context, sender state, round string, fn func(context.Context, *local) error) error {
	return r.change(ctx, func(ctx context.Context, l *local) error {
		if err := r.admit(ctx, *l, sender); err != nil {
			if l.role.IsStandby {
				r.setConcerns(ofConflicts, fmt.Sprintf("this standby refuses the rounds of %s: %v", r.from, err))
			}
			return err
		}
		r.setIncoming(nil)
		r.setConcerns(ofConflicts)
		role := following(*l, sender, r.from)
		if slices.Contains(sender.Role.Rounds, round) {
			role.Round = round
		}
		if err := r.store(ctx, l, role); err != nil {
			return err
		}
		if err := r.park(ctx, l); err != nil {
			return err
		}
		return fn(ctx, l)
	})
}

// join precedes each round, so that the sender takes no snapshots for a host that would refuse them.
func (r receiver) join(ctx context.Context, sender state) (own state, err error) {
	err = r.follow(ctx, sender, "", func(ctx context.Context, l *local) error {
		own, err = r.stateOf(ctx, *l)
		return err
	})
	return own, err
}

func (r receiver) prepare(ctx context.Context, o offer) (plan manifest.Plan, err error) {
	if err := o.Manifest.Validate(); err != nil {
		return plan, err
	}
	err = r.follow(ctx, o.Sender, o.Manifest.Round, func(ctx context.Context, l *local) error {
		round, err := r.copyOf(*l).Prepare(ctx, l.parent, o.Manifest)
		if err == nil {
			plan = round.Plan
			r.setIncoming(round)
		}
		return err
	})
	return plan, err
}

// restore begins a round that returns a vanished volume to this active copy.
func (r receiver) restore(ctx context.Context, o offer) (plan manifest.Plan, err error) {
	if err := o.Manifest.Validate(); err != nil {
		return plan, err
	}
	err = r.change(ctx, func(ctx context.Context, l *local) error {
		if !l.isActive() || l.role.ID != o.Sender.Role.ID {
			return r.notActiveError()
		}
		round, err := r.copyOf(*l).PrepareRestore(ctx, l.parent, o.Manifest)
		if err == nil {
			plan = round.Plan
			r.setIncoming(round)
		}
		return err
	})
	return plan, err
}

func (r receiver) stream(ctx context.Context, s manifest.Stream) (none, error) {
	if err := r.changing.Acquire(ctx, 1); err != nil {
		return none{}, err
	}
	defer r.changing.Release(1)
	round, err := r.findIncoming(s.Round)
	if err != nil {
		return none{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(round.ctx, cancel)()
	return none{}, round.Receive(ctx, s, r.data)
}

func (r receiver) commit(ctx context.Context, c commitment) (outcome manifest.Outcome, err error) {
	err = r.change(ctx, func(ctx context.Context, l *local) error {
		round, err := r.findIncoming(c.Round)
		if err != nil {
			return err
		}
		r.setIncoming(nil)
		if round.IsRestore {
			outcome, err = round.CommitRestore(ctx)
			return err
		}
		if !l.role.IsStandby { // the ZFS pool may have been on another host meanwhile
			return r.notStandbyError()
		}
		if outcome, err = round.Commit(ctx); err != nil {
			return err
		}
		r.showFindings(round.Findings)
		if !round.IsComplete(outcome) {
			return nil
		}
		role := l.role
		role.Synced, role.HasDiverged = round.Manifest.Taken, false
		if c.Purpose != standing {
			err = r.checkHandover(ctx, *l)
		}
		if c.Purpose == final && err == nil {
			role.FinalRound = c.Round
		}
		return errors.Join(err, r.store(ctx, l, role))
	})
	return outcome, err
}

// checkHandover returns an error unless the nodes could continue on this host.
func (r receiver) checkHandover(ctx context.Context, l local) error {
	tree, problems, err := r.copyOf(l).Inspect(ctx, false)
	if err != nil {
		return err
	}
	volumes := r.records(tree)
	return errors.Join(manifest.Summarize(problems), r.checkNoneVanished(), r.checkReady(ctx, l, volumes), r.checkSubscribed(nodesOf(volumes)))
}

// checkNoneVanished prevents a handover that would bring old data back without a decision.
func (r receiver) checkNoneVanished() error {
	if names := r.Status().Vanished; len(names) > 0 {
		return fault.New(fault.Precondition, "only the target still has the volumes %s: run `tarn pool restore` there, or destroy these last copies with `tarn pool discard`", volume.ShortList(names))
	}
	return nil
}

// takeOver activates the copy, and waits until it is served. It is idempotent.
func (r receiver) takeOver(ctx context.Context, h handover) (none, error) {
	// No host serves the pool now, so continue even if the sender dies.
	err := r.change(context.WithoutCancel(ctx), func(ctx context.Context, l *local) error {
		switch {
		case h.Round == "" || l.role.FinalRound != h.Round:
			return fault.New(fault.Precondition, "the target does not have the final round of pool %s: see `tarn pool status` there", r.Name)
		case l.isActive():
			r.show(*l)
			return nil
		}
		return r.activate(ctx, l, h.Lineage)
	})
	if err != nil {
		return none{}, err
	}
	return none{}, r.Served.AwaitServed(ctx)
}
