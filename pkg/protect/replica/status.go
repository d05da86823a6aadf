package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/replica/receive"
)

// Status returns the last known state of the pool. It runs no command.
func (p *Pool) Status() report.Replica {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.status
	s.Concerns = slices.Concat(p.concerns[:]...)
	return s
}

// concernKind is the source of some of report.Replica.Concerns.
type concernKind int

const (
	ofConflicts concernKind = iota
	ofRole
	ofDatasets
	ofSpace
	// ofStandby is for the concerns that the standby has returned with the last round.
	ofStandby
	concernKinds
)

// setConcerns replaces the concerns of one kind, and logs them if they are new.
func (p *Pool) setConcerns(kind concernKind, texts ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(texts) > len(p.concerns[kind]) {
		p.log.WithField("concerns", strings.Join(texts, "; ")).Error("the copies of the pool need attention")
	}
	p.concerns[kind] = texts
}

func (p *Pool) updateStatus(update func(*report.Replica)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	update(&p.status)
}

// show passes a stored role to the controller and to Status. The caller must hold p.changing.
func (p *Pool) show(l local) {
	if p.isParked = p.isParked && l.role.IsStandby; l.exists() {
		p.Served.SetRole(l.role)
	}
	standby := p.standbyOf(l.role)
	p.updateStatus(func(s *report.Replica) {
		old := *s
		*s = report.Replica{Pool: p.Name, Role: report.RoleAbsent, Generation: l.role.Generation, HeldBytes: old.HeldBytes, Diverged: old.Diverged, AvailableBytes: l.parent.Bytes("available")}
		switch {
		case l.role.IsStandby:
			s.Role, s.Host, s.Synced = report.RoleStandby, l.role.Host, l.role.Synced
			if l.role.Handover.Round != "" {
				s.Problem = fmt.Sprintf("the handover is not confirmed: repeat `tarn pool migrate %s --to %s`", p.Name, l.role.Host)
			}
		case l.exists() && standby.IsValid():
			s.Role, s.Host, s.IntervalSeconds = report.RoleActive, standby.Addr().String(), p.Interval.Seconds()
			if l.role.Host == s.Host {
				s.Synced = l.role.Synced
			}
			if old.Role == report.RoleActive {
				s.Problem = old.Problem
			}
		case l.exists():
			s.Role = report.RoleActive
		}
		if s.Role == old.Role || old.Role == report.RoleAbsent {
			s.Vanished, s.Unexplained, s.Damaged = old.Vanished, old.Unexplained, old.Damaged
		} else {
			clear(p.concerns[:])
		}
	})
	p.hasRounds.Store(l.isActive() && l.role.ID != "" && !l.role.IsAlone)
	p.showShed(l)
	if hadCopy := l.role.Term > 0 || !l.role.Synced.IsZero(); l.isActive() && !standby.IsValid() && (hadCopy || p.IsStandbyHost) && !l.role.IsAlone {
		p.setConcerns(ofRole, fmt.Sprintf("pool %s has no standby: set standbyEvery on another host, or confirm this with `tarn pool forget %[1]s`", p.Name))
	} else {
		p.setConcerns(ofRole)
	}
}

// Measure updates the parts of Status that need a listing of the pool.
func (p *Pool) Measure(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	l, err := p.read(ctx)
	if err != nil || l.role.ID == "" {
		return err
	}
	tree, err := p.tree(ctx)
	if err != nil {
		return err
	}
	p.showFindings(p.copyOf(l).Examine(tree))
	return nil
}

func (p *Pool) showFindings(f receive.Findings) {
	p.updateStatus(func(s *report.Replica) {
		s.HeldBytes, s.Diverged, s.Vanished, s.Unexplained, s.Damaged = f.HeldBytes, f.Diverged, f.Vanished, f.Unexplained, f.Damaged
		p.concerns[ofDatasets] = f.Concerns()
	})
}
