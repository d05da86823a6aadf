package replica

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/replica/peer"
)

// Contents describes what a standby would serve.
type Contents struct {
	report.Replica
	// Volumes has the size of each volume by ID. Snapshots lists the IDs of the snapshots.
	Volumes   map[string]int64 `json:"volumes"`
	Snapshots []string         `json:"snapshots"`
	// Faults lists the reasons why this host could not serve a volume.
	Faults []string `json:"faults,omitempty"`
}

// Verify checks the keys and reads all data of a standby. It changes nothing, but rounds wait for it.
func (p *Pool) Verify(ctx context.Context) (c Contents, err error) {
	err = p.changeSlowly(ctx, func(ctx context.Context, l *local) error {
		c, err = p.contents(ctx, *l, true)
		return err
	})
	return c, err
}

func (p *Pool) contents(ctx context.Context, l local, readData bool) (Contents, error) {
	if !l.role.IsStandby {
		return Contents{}, p.notStandbyError()
	}
	tree, problems, err := p.copyOf(l).Inspect(ctx, readData)
	if err != nil {
		return Contents{}, err
	}
	p.show(l)
	c := Contents{Replica: p.Status(), Volumes: map[string]int64{}, Snapshots: []string{}}
	for _, r := range p.records(tree) {
		c.Volumes[r.ID.String()] = r.SizeBytes
	}
	for _, e := range tree {
		for _, s := range e.Snapshots {
			if id, ok := p.SnapshotID(s.Name); ok && record.IsMarked(s) {
				c.Snapshots = append(c.Snapshots, id.String())
			}
		}
	}
	for _, problem := range problems {
		c.Faults = append(c.Faults, problem.Name+": "+problem.Text)
	}
	if err := p.checkReady(ctx, l, nil); err != nil {
		c.Faults = append(c.Faults, err.Error())
	}
	return c, nil
}

// PlanPromotion returns the contents of a standby, or the reason why Promote would refuse it.
func (p *Pool) PlanPromotion(ctx context.Context) (c Contents, err error) {
	err = p.whileAlone(ctx, func(ctx context.Context, l *local, _ record.Lineage) error {
		c, err = p.contents(ctx, *l, false)
		return err
	})
	return c, err
}

// Promote makes a standby the active copy of a new generation, and waits until it is served. The writes since
// the last round are lost, and mounted volumes fail. It refuses while a host that may serve the pool answers.
func (p *Pool) Promote(ctx context.Context) error {
	err := p.whileAlone(ctx, func(ctx context.Context, l *local, next record.Lineage) error {
		if err := p.checkMountpoint(ctx, l.role.Mountpoint); err != nil {
			return err
		}
		// A late handover must not activate volumes that already have their new identity.
		role := l.role
		role.FinalRound, role.Handover.Round = "", ""
		if err := p.store(ctx, l, role); err != nil {
			return err
		}
		if err := p.park(ctx, l); err != nil {
			return err
		}
		if err := p.copyOf(*l).Renew(ctx, next.Generation); err != nil {
			return err
		}
		return p.activate(ctx, l, next)
	})
	if err != nil {
		return err
	}
	return p.Served.AwaitServed(ctx)
}

// whileAlone calls fn for a standby, with the lineage of its promotion, if no other host may be active.
func (p *Pool) whileAlone(ctx context.Context, fn func(context.Context, *local, record.Lineage) error) error {
	before, err := p.read(ctx)
	if err != nil {
		return err
	}
	if !before.role.IsStandby {
		return p.notStandbyError()
	}
	next, err := p.nextLineage(before.role, p.askAll(ctx))
	if err == nil {
		err = p.awaitSilence(ctx)
	}
	if err != nil {
		return err
	}
	p.setIncoming(nil)
	return p.change(ctx, func(ctx context.Context, l *local) error {
		if p.setIncoming(nil); !reflect.DeepEqual(l.role, before.role) {
			return fault.New(fault.Aborted, "the role of pool %s has just changed: see `tarn pool status`", p.Name)
		}
		return fn(ctx, l, next)
	})
}

// awaitSilence detects an active host whose firewall drops the calls of this one.
func (p *Pool) awaitSilence(ctx context.Context) error {
	last := p.lastAsked.Load()
	if last != nil && !retry.Sleep(ctx, p.cfg.Silence-time.Since(*last)) {
		return ctx.Err()
	}
	if p.lastAsked.Load() != last {
		return fault.New(fault.Precondition, "another host still calls this one, and may serve pool %s: switch it off, or open replication.port in its firewall", p.Name)
	}
	return nil
}

// nextLineage returns a lineage that supersedes all known copies.
func (p *Pool) nextLineage(role record.Role, answers []answer) (record.Lineage, error) {
	next := role.Merge(role.Later)
	for _, a := range answers {
		switch {
		case errors.Is(a.err, peer.ErrSilent):
		case a.err != nil:
			// The kernel serves the volumes without Tarn's process.
			return next, fault.New(fault.Precondition, "%s is running and may serve pool %s (%v): switch it off, or repair it", a.host.Addr(), p.Name, a.err)
		case a.Role.ID != role.ID:
		case a.IsActive:
			return next, fault.New(fault.Precondition, "%s still serves pool %s: run `tarn pool migrate` there, which loses no write", a.host.Addr(), p.Name)
		case role.FinalRound != "" && a.Role.Handover.Round == role.FinalRound:
			return next, fault.New(fault.Precondition, "%s is handing pool %s over: repeat `tarn pool migrate` there, which keeps the pods running", a.host.Addr(), p.Name)
		default:
			next = next.Merge(a.Role.Lineage).Merge(a.Role.Later)
		}
	}
	next.Generation, next.Term = next.Generation+1, next.Term+1
	return next, nil
}
