package replica

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/protect/replica/send"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Repairs has the commands with which an administrator settles what no round may decide.
type Repairs struct{ p *Pool }

// Repairs returns the pool's commands.
func (p *Pool) Repairs() Repairs { return Repairs{p} }

// pathOf accepts the ID of a volume, its dataset, or its name below the parent.
func (r Repairs) pathOf(name string) string {
	return strings.TrimPrefix(strings.TrimPrefix(strings.TrimSpace(name), r.p.Parent+"/"), r.p.Name+"/")
}

// findActive returns the only other host with an active copy.
func (r Repairs) findActive(ctx context.Context) (answer, error) {
	var failure error
	active := slices.DeleteFunc(r.p.askAll(ctx, r.p.ask), func(a answer) bool {
		failure = cmp.Or(failure, a.err)
		return !a.IsActive || !a.Role.IsCopied()
	})
	switch {
	case len(active) == 1:
		return active[0], nil
	case len(active) == 0 && failure != nil:
		return answer{}, failure
	}
	return answer{}, fault.New(fault.Precondition, "%d other hosts send pool %s, and the command needs exactly one: see `tarn pool status` on each", len(active), r.p.Name)
}

// Accept makes this copy a standby of the active host, although it may have newer data. The next round keeps
// that data as diverged. Accept returns a description of both copies, and changes nothing with dryRun.
func (r Repairs) Accept(ctx context.Context, dryRun bool) (copies []string, err error) {
	p := r.p
	sender, err := r.findActive(ctx)
	if err != nil {
		return nil, err
	}
	err = p.change(ctx, func(ctx context.Context, l *local) error {
		own, err := p.stateOf(ctx, *l)
		if err != nil {
			return err
		}
		if conflict, _ := conflictOf(sender.state, own); conflict == "" {
			return fault.New(fault.Precondition, "this host has no copy of pool %s that conflicts with %s: see `tarn pool status`", p.Name, sender.host.Addr())
		}
		copies = p.compareCopies(ctx, own, sender)
		if dryRun {
			return nil
		}
		role := following(*l, sender.state, sender.host.Addr())
		role.HasDiverged, role.Handover = true, record.Handover{}
		p.setIncoming(nil)
		if err := p.store(ctx, l, role); err != nil {
			return err
		}
		p.setConcerns(ofConflicts)
		p.log.WithField("host", sender.host.String()).Info("accepted the active copy of another host")
		return p.park(ctx, l)
	})
	return copies, err
}

// Resend runs a round that sends one volume in full. The standby keeps its copy until the new one is complete.
func (r Repairs) Resend(ctx context.Context, name string) error {
	name = r.pathOf(name)
	tree, err := r.p.tree(ctx)
	if err != nil {
		return err
	}
	if tree.Volumes().Find(name) == nil {
		return fault.New(fault.NotFound, "pool %s has no volume %q: see `tarn volumes`", r.p.Name, volume.Printable(name))
	}
	r.p.sender.Restarts.Forget(name)
	return r.p.syncWith(ctx, name)
}

// Discard removes a vanished volume from the standby.
func (r Repairs) Discard(ctx context.Context, name string) error {
	return r.changeStandby(ctx, func(ctx context.Context, l local) error { return r.p.copyOf(l).Discard(ctx, r.pathOf(name)) })
}

// Restore sends a vanished volume from the standby to the active host.
func (r Repairs) Restore(ctx context.Context, name string) error {
	p := r.p
	return r.changeStandby(ctx, func(ctx context.Context, l local) error {
		active, err := r.findActive(ctx)
		if err != nil {
			return err
		}
		own, err := p.stateOf(ctx, l)
		if err != nil {
			return err
		}
		sender := p.sender
		sender.Only, sender.Restarts, sender.Purpose = r.pathOf(name), new(send.Restarts), room.ForRescue
		return p.copyOf(l).Return(ctx, sender.Only, identityOf(l.role.Generation, volume.NewUUID()), func() error {
			back := returnLink{&link{p: p, host: active.host, own: own}}
			result, err := sender.Round(ctx, back, l.parent, manifest.PairPrefix(own.ParentGUID, active.ParentGUID), new(send.Progress))
			return cmp.Or(err, manifest.Summarize(result.Problems))
		})
	})
}

func (r Repairs) changeStandby(ctx context.Context, fn func(context.Context, local) error) error {
	return r.p.changeSlowly(ctx, func(ctx context.Context, l *local) error {
		if !l.role.IsStandby {
			return r.p.notStandbyError()
		}
		r.p.setIncoming(nil)
		return cmp.Or(fn(ctx, *l), r.p.Measure(ctx))
	})
}

// returnLink is the connection of a standby to the active host.
type returnLink struct{ *link }

func (k returnLink) Prepare(ctx context.Context, m manifest.Manifest) (manifest.Plan, error) {
	return call(ctx, k.p, k.host, restore, offer{k.own, m})
}
