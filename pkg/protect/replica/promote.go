package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/replica/peer"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Contents describes what a standby would serve.
type Contents struct {
	report.Replica
	// Volumes has the size of each volume by ID. Snapshots lists the IDs of the snapshots.
	Volumes   map[string]int64 `json:"volumes"`
	Snapshots []string         `json:"snapshots"`
	// Faults lists the reasons why this host could not serve a volume.
	Faults []string `json:"faults,omitempty"`
	// Rivals describes this copy and each other standby that may be newer.
	Rivals []string `json:"rivals,omitempty"`
}

// Verify checks the keys and reads all data of a standby. Rounds wait for it, and then replace the damaged volumes.
func (p *Pool) Verify(ctx context.Context) (c Contents, err error) {
	err = p.changeSlowly(ctx, func(ctx context.Context, l *local) error {
		if !l.role.IsStandby {
			return p.notStandbyError()
		}
		c, err = p.contents(ctx, *l, true)
		return err
	})
	return c, err
}

func (p *Pool) contents(ctx context.Context, l local, readData bool) (Contents, error) {
	tree, problems, err := p.copyOf(l).Inspect(ctx, readData)
	if err != nil {
		return Contents{}, err
	}
	p.show(l)
	if readData {
		if err := p.Measure(ctx); err != nil {
			return Contents{}, err
		}
	}
	c := Contents{Replica: p.Status(), Volumes: map[string]int64{}, Snapshots: []string{}}
	for _, r := range p.records(tree) {
		c.Volumes[r.ID.String()] = r.SizeBytes
	}
	for _, e := range tree {
		for _, s := range e.Snapshots {
			if id, ok := p.SnapshotID(s); ok && record.IsMarked(s) {
				c.Snapshots = append(c.Snapshots, id.String())
			}
		}
	}
	for _, problem := range problems {
		c.Faults = append(c.Faults, problem.Name+": "+problem.Text)
	}
	if err := errors.Join(p.checkMountpoints(ctx, l, p.records(tree)), p.Served.CheckReady(ctx, nil)); err != nil {
		c.Faults = append(c.Faults, err.Error())
	}
	return c, nil
}

// PlanPromotion returns the contents of a standby, or the reason why Promote would refuse it.
func (p *Pool) PlanPromotion(ctx context.Context) (c Contents, err error) {
	err = p.whileAlone(ctx, false, func(ctx context.Context, l *local, _ record.Lineage, answers []answer) error {
		if c, err = p.contents(ctx, *l, false); err != nil {
			return err
		}
		own, err := p.stateOf(ctx, *l)
		for _, a := range answers {
			if a.Role.ID == l.role.ID && (a.Role.Synced.After(l.role.Synced) || a.Role.HasDiverged) {
				c.Rivals = append(c.Rivals, p.compareCopies(ctx, own, a)...)
			}
		}
		return err
	})
	return c, err
}

// Promote makes a standby the active copy of a new generation, and waits until it is served. The writes since
// the last round are lost, and mounted volumes fail. It refuses while a host that may serve the pool answers.
func (p *Pool) Promote(ctx context.Context) error { return p.promote(ctx, false) }

// PromoteAgain starts a new generation on the active copy, after the nodes have followed another copy.
func (p *Pool) PromoteAgain(ctx context.Context) error { return p.promote(ctx, true) }

// identityOf returns the value of volume.PropGeneration.
func identityOf(generation uint64, promotion string) string {
	return fmt.Sprint(generation, ".", promotion)
}

func (p *Pool) promote(ctx context.Context, again bool) error {
	err := p.whileAlone(ctx, again, func(ctx context.Context, l *local, next record.Lineage, answers []answer) error {
		if err := p.checkNoNewerStandby(ctx, *l, answers); err != nil {
			return err
		}
		if err := p.checkMountpoint(ctx, l.role.Mountpoint); err != nil {
			return err
		}
		// A late handover must not activate volumes that already have their new identity.
		role := l.role
		if again { // an ordinary promotion can finish this after a crash
			role = demoted(*l, role.Lineage)
			role.Later, role.Host = next, l.role.Host
		}
		role.FinalRound, role.Handover.Round = "", ""
		if err := p.store(ctx, l, role); err != nil {
			return err
		}
		// The old exports must end. A mount or a device that this host still uses does no harm.
		if err := p.park(ctx, l); errors.Is(err, move.ErrInUse) {
			p.log.WithError(err).Warn("cannot release all volumes before the promotion")
		} else if err != nil {
			return err
		}
		if err := p.copyOf(*l).Renew(ctx, identityOf(next.Generation, next.Promotion)); err != nil {
			return err
		}
		return p.activate(ctx, l, next)
	})
	if err != nil {
		return err
	}
	if err := p.Measure(ctx); err != nil {
		p.log.WithError(err).Warn("cannot list the promoted copy")
	}
	return p.Served.AwaitServed(ctx)
}

// checkNoNewerStandby keeps an active copy that went back in time from overruling its standby unnoticed.
func (p *Pool) checkNoNewerStandby(ctx context.Context, l local, answers []answer) error {
	own, err := p.stateOf(ctx, l)
	if err != nil {
		return err
	}
	for _, a := range answers {
		if conflict := p.explainConflict(ctx, own, a); conflict != "" && a.Role.ID == l.role.ID {
			return fault.New(fault.Precondition, "%s", conflict)
		}
	}
	return nil
}

// whileAlone calls fn with the lineage of a promotion, if no other host may be active. If again is true, this copy
// must be the active one. Otherwise it must be a standby.
func (p *Pool) whileAlone(ctx context.Context, again bool, fn func(context.Context, *local, record.Lineage, []answer) error) error {
	before, err := p.read(ctx)
	switch isActiveCopy := before.isActive() && before.role.IsCopied(); {
	case err != nil:
		return err
	case again && !isActiveCopy:
		return fault.New(fault.Precondition, "--again needs an active copy of pool %s that has had a standby: see `tarn pool status`", p.Name)
	case !again && isActiveCopy:
		return fmt.Errorf("%w; if the nodes ignore this active copy because another one was promoted, add --again", p.notStandbyError())
	case !again && !before.role.IsStandby:
		return p.notStandbyError()
	}
	answers := p.askAll(ctx, p.ask)
	next, err := p.nextLineage(before.role, answers)
	if err != nil {
		return err
	}
	if isSilent, err := p.callers.awaitSilence(ctx, answers, p.cfg.Silence); !isSilent {
		return cmp.Or(err, fault.New(fault.Precondition, "another host still calls this one, and may serve pool %s: switch it off, or open replication.port in its firewall", p.Name))
	}
	p.setIncoming(nil)
	for _, cancel := range p.slowCalls.Range {
		cancel.(context.CancelCauseFunc)(fault.New(fault.Aborted, "a promotion of pool %s has begun", p.Name))
	}
	return p.change(ctx, func(ctx context.Context, l *local) error {
		isStillActive := again && l.isActive() && l.role.Term == before.role.Term // rounds change an active role
		isSame := reflect.DeepEqual(l.role, before.role) || isStillActive
		p.setIncoming(nil)
		if !isSame {
			return fault.New(fault.Aborted, "the role of pool %s has just changed: see `tarn pool status`", p.Name)
		}
		return fn(ctx, l, next, answers)
	})
}

// nextLineage returns a lineage that supersedes all known copies.
func (p *Pool) nextLineage(role record.Role, answers []answer) (record.Lineage, error) {
	next := role.Merge(role.Later)
	for _, a := range answers {
		switch {
		case errors.Is(a.err, peer.ErrSilent):
		case a.err != nil:
			// The machine is up. Even if Tarn has stopped there, its kernel may still serve the volumes.
			return next, fault.New(fault.Precondition, "%s is running and may serve pool %s (%v): switch it off, or repair it", a.host.Addr(), p.Name, a.err)
		case a.Role.ID != role.ID:
		case a.IsActive && !role.IsStandby:
			return next, fault.New(fault.Precondition, "%s serves pool %s too: run `tarn pool accept %[2]s` on the host that must give way", a.host.Addr(), p.Name)
		case a.IsActive && mayBeNewer(role, a.state):
			return next, fault.New(fault.Precondition, "%s still serves pool %s, possibly with older data: compare both in `tarn pool status` there, and switch it off to promote this copy", a.host.Addr(), p.Name)
		case a.IsActive:
			return next, fault.New(fault.Precondition, "%s still serves pool %s: run `tarn pool migrate` there, which loses no write", a.host.Addr(), p.Name)
		case role.FinalRound != "" && a.Role.Handover.Round == role.FinalRound:
			return next, fault.New(fault.Precondition, "%s is handing pool %s over: repeat `tarn pool migrate` there, which keeps the pods running", a.host.Addr(), p.Name)
		default:
			next = next.Merge(a.Role.Lineage).Merge(a.Role.Later)
		}
	}
	step := uint64(1)
	if !role.IsStandby { // each other host may have been promoted unnoticed
		step += uint64(len(answers))
	}
	next.Generation, next.Term, next.Promotion = next.Generation+step, next.Term+step, volume.NewUUID()
	return next, nil
}
