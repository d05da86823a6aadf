package replica

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/protect/replica/send"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// link is the connection of an active copy to a host that follows it. It implements send.Receiver.
type link struct {
	p    *Pool
	host netip.AddrPort
	// local is this host's copy. own and remote describe both copies.
	local       local
	own, remote state
	purpose     purpose
	sender      send.Sender
}

// connect makes a host follow this one. The caller must hold p.sending.
func (p *Pool) connect(ctx context.Context, host netip.AddrPort) (*link, error) {
	other := p.ask(ctx, host)
	if err := cmp.Or(other.err, other.state.checkVersion("receiver")); err != nil {
		return nil, err
	}
	if err := p.yieldTo(ctx, other.state); err != nil {
		return nil, err
	}
	k := &link{p: p, host: host, sender: p.sender}
	err := p.change(ctx, func(ctx context.Context, l *local) (err error) {
		if !l.isActive() {
			return p.notActiveError()
		}
		if k.own, err = p.stateOf(ctx, *l); err != nil {
			return err
		}
		role := l.role
		role.Lineage = role.With(k.own.PoolGUID)
		role.ID = cmp.Or(role.ID, volume.NewUUID())
		err = p.store(ctx, l, role)
		k.local, k.own.Role = *l, l.role
		return err
	})
	if err != nil {
		return nil, err
	}
	if k.remote, err = call(ctx, p, host, join, k.own); err == nil {
		p.setConcerns(ofConflicts)
	} else if conflict := p.explainConflict(ctx, k.own, other); conflict != "" {
		p.setConcerns(ofConflicts, conflict)
	}
	return k, err
}

// round returns an error unless the copy has every volume afterwards. The result has a name if the round has
// reached its end.
func (k *link) round(ctx context.Context, why purpose, progress *send.Progress) (send.Result, error) {
	k.purpose = why
	result, err := k.sender.Round(ctx, k, k.local.parent, manifest.PairPrefix(k.own.ParentGUID, k.remote.ParentGUID), progress)
	return result, cmp.Or(err, manifest.Summarize(result.Problems))
}

// Prepare stores the round's name after its snapshots are taken, and before the receiver gets any of their data. If
// this pool is later rewound to an earlier state, it lacks the name, so the receiver detects that its own data may be
// newer.
func (k *link) Prepare(ctx context.Context, m manifest.Manifest) (plan manifest.Plan, err error) {
	err = k.p.change(ctx, func(ctx context.Context, l *local) error {
		if !l.isActive() || l.importID != k.local.importID {
			return k.p.notActiveError()
		}
		role := l.role
		role.Lineage = role.With(k.remote.PoolGUID)
		role.Rounds, role.IsAlone = manifest.AddRound(role.Rounds, k.remote.Role.Round, m.Round), false
		err := k.p.store(ctx, l, role)
		k.own.Role = l.role
		return err
	})
	if err != nil {
		return plan, err
	}
	if plan, err = call(ctx, k.p, k.host, prepare, offer{k.own, m}); err == nil {
		k.remote.Role.Round = m.Round
	}
	return plan, err
}

func (k *link) Receive(ctx context.Context, s manifest.Stream, data io.Reader) error {
	_, err := stream.Call(ctx, k.p.cfg.Connect(k.host), envelope[manifest.Stream]{k.p.Name, s}, data)
	return err
}

func (k *link) Commit(ctx context.Context, round string) (manifest.Outcome, error) {
	return call(ctx, k.p, k.host, commit, commitment{round, k.purpose})
}

// lockSending waits until no round or migration of the pool is running.
func (p *Pool) lockSending(ctx context.Context) (unlock func(), err error) {
	return func() { p.sending.Release(1) }, p.sending.Acquire(ctx, 1)
}

// standbyOf returns the host that gets the rounds of an active copy, or the zero value.
func (p *Pool) standbyOf(role record.Role) netip.AddrPort {
	for _, host := range p.cfg.Hosts {
		// Version 0.3.0 has not stored the previous host.
		isPreviousHost := host.Addr().String() == role.Host || len(p.cfg.Hosts) == 1
		if p.IsStandbyHost && role.Term > 0 && isPreviousHost {
			return host
		}
	}
	return p.Standby
}

// Sync runs one round to the standby.
func (p *Pool) Sync(ctx context.Context) error { return p.syncWith(ctx, "") }

// syncWith sends the volume resend in full, unless it is empty.
func (p *Pool) syncWith(ctx context.Context, resend string) error {
	l, err := p.read(ctx)
	if err != nil {
		return err
	}
	host := p.standbyOf(l.role)
	if !host.IsValid() {
		return fault.New(fault.Precondition, "this host sends pool %s to no standby: set standbyEvery on another host", p.Name)
	}
	unlock, err := p.lockSending(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	ctx, end := p.interruptible(ctx)
	defer end()
	if err = p.sync(ctx, host, resend); err != nil && fault.Kind(context.Cause(ctx)) == fault.Exhausted {
		err = context.Cause(ctx)
	}
	p.updateStatus(func(s *report.Replica) {
		if s.Problem = ""; err != nil {
			s.Problem = err.Error()
		}
	})
	return err
}

func (p *Pool) sync(ctx context.Context, host netip.AddrPort, resend string) error {
	k, err := p.connect(ctx, host)
	if ctx.Err() == nil {
		p.isStandbyDown.Store(err != nil)
	}
	if err != nil {
		return err
	}
	k.sender.Resend = resend
	result, err := k.round(ctx, standing, new(send.Progress))
	if result.Round != "" {
		p.setConcerns(ofStandby, result.Concerns...)
	}
	if err != nil {
		return err
	}
	p.log.WithField("bytes", result.SentBytes).Debug("updated the standby")
	return p.change(ctx, func(ctx context.Context, l *local) error {
		if !l.isActive() {
			return p.notActiveError()
		}
		role := l.role
		role.Synced, role.Host, role.Shed = result.Taken, host.Addr().String(), time.Time{}
		return p.store(ctx, l, role)
	})
}

// Forget destroys the snapshots that the active copy keeps for other hosts, and returns their number. It also destroys
// their bookmarks.
func (p *Pool) Forget(ctx context.Context) (count int, err error) {
	unlock, err := p.lockSending(ctx)
	if err != nil {
		return 0, err
	}
	defer unlock()
	err = p.change(ctx, func(ctx context.Context, l *local) error {
		if !l.isActive() {
			return p.notActiveError()
		}
		tree, err := p.tree(ctx)
		if err != nil {
			return err
		}
		names := manifest.Names(tree.RoundSnapshots(record.RoundPrefix))
		failures, err := p.cfg.ZFS.DestroyEach(ctx, names)
		for name, failure := range failures {
			err = fmt.Errorf("cannot destroy %s: %w", name, failure)
		}
		count = len(names)
		role := l.role
		role.IsAlone, role.Shed = !p.standbyOf(role).IsValid(), time.Time{}
		return cmp.Or(err, p.sender.DestroyBookmarks(ctx, tree.RoundBookmarks()), p.store(ctx, l, role), p.Measure(ctx))
	})
	return count, err
}
