package replica

import (
	"context"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/replica/manifest"
)

// Status returns the last known state of the pool. It runs no command.
func (p *Pool) Status() report.Replica {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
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
	p.updateStatus(func(s *report.Replica) {
		old := *s
		*s = report.Replica{Pool: p.Name, Role: report.RoleAbsent, Generation: l.role.Generation, HeldBytes: old.HeldBytes, Diverged: old.Diverged, AvailableBytes: l.parent.Bytes("available")}
		switch {
		case l.role.IsStandby:
			s.Role, s.Host, s.Synced = report.RoleStandby, l.role.Host, l.role.Synced
			if l.role.Handover.Round != "" {
				s.Problem = fmt.Sprintf("the handover is not confirmed: repeat `tarn pool migrate %s --to %s`", p.Name, l.role.Host)
			}
		case l.exists() && p.Standby.IsValid():
			s.Role, s.Host, s.IntervalSeconds = report.RoleActive, p.Standby.Addr().String(), p.Interval.Seconds()
			if l.role.Host == s.Host {
				s.Synced = l.role.Synced
			}
			if old.Role == report.RoleActive {
				s.Problem = old.Problem
			}
		case l.exists():
			s.Role = report.RoleActive
		}
	})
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
	p.updateStatus(func(s *report.Replica) {
		s.HeldBytes, s.Diverged = 0, nil
		for _, e := range tree {
			s.HeldBytes += heldBytes(e)
			if strings.HasPrefix(e.Path, record.DivergedPrefix) {
				s.Diverged = append(s.Diverged, e.Name)
			}
		}
	})
	return nil
}

// heldBytes returns the space that the snapshots of rounds hold in a dataset. A snapshot's used space omits shared
// blocks, so the result for several of them is an upper bound.
func heldBytes(e *manifest.Entry) int64 {
	var own, others int64
	count := 0
	for _, s := range e.Snapshots {
		if record.EndsWithVolume(s) {
			own, count = own+s.Bytes("used"), count+1
		} else {
			others += s.Bytes("used")
		}
	}
	if count < 2 {
		return own
	}
	return max(own, e.Bytes("usedbysnapshots")-others)
}
