package replica

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/replica/send"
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
}

// connect makes a host follow this one. The caller must hold p.sending.
func (p *Pool) connect(ctx context.Context, host netip.AddrPort) (*link, error) {
	if err := p.compareWith(ctx, host); err != nil {
		return nil, err
	}
	k := &link{p: p, host: host}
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
	if err == nil {
		k.remote, err = call(ctx, p, host, join, k.own)
	}
	return k, err
}

// round returns an error unless the copy has every volume afterwards. The result has a name if the round has
// reached its end.
func (k *link) round(ctx context.Context, why purpose, progress *send.Progress) (send.Result, error) {
	k.purpose = why
	result, err := k.p.sender.Round(ctx, k, k.local.parent, manifest.PairPrefix(k.own.ParentGUID, k.remote.ParentGUID), progress)
	return result, cmp.Or(err, manifest.Summarize(result.Problems))
}

func (k *link) Prepare(ctx context.Context, m manifest.Manifest) (manifest.Plan, error) {
	return call(ctx, k.p, k.host, prepare, offer{k.own, m})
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

// Sync runs one round to the standing copy.
func (p *Pool) Sync(ctx context.Context) error {
	if !p.Standby.IsValid() {
		return fault.New(fault.Precondition, "pool %s has no standing copy: set replication.standby.host", p.Name)
	}
	unlock, err := p.lockSending(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	err = p.sync(ctx)
	p.updateStatus(func(s *report.Replica) {
		if s.Problem = ""; err != nil {
			s.Problem = err.Error()
		}
	})
	return err
}

func (p *Pool) sync(ctx context.Context) error {
	k, err := p.connect(ctx, p.Standby)
	if err != nil {
		return err
	}
	result, err := k.round(ctx, standing, new(send.Progress))
	if err != nil {
		return err
	}
	p.log.WithField("bytes", result.SentBytes).Debug("updated the standby")
	return p.change(ctx, func(ctx context.Context, l *local) error {
		if !l.isActive() {
			return p.notActiveError()
		}
		role := l.role
		role.Synced, role.Host = result.Taken, p.Standby.Addr().String()
		return p.store(ctx, l, role)
	})
}

// Forget destroys the snapshots that the active copy keeps for other hosts, and returns their number.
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
		return cmp.Or(err, p.Measure(ctx))
	})
	return count, err
}
