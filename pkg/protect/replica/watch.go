package replica

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

const (
	// startTimeout is the longest time for which other hosts delay the start of this one.
	startTimeout = 20 * time.Second
	// askTimeout limits the wait for the state of another host.
	askTimeout = time.Minute
	// checkInterval is how often an active copy looks for a promotion, and how soon a failed round is repeated.
	checkInterval = time.Minute
	// DefaultSilence is longer than the time between two calls of an active host.
	DefaultSilence = checkInterval + 15*time.Second
	// measureInterval is how often the space of the snapshots is read.
	measureInterval = 15 * time.Minute
)

// watch calls Check regularly, and after each import. It calls checked after each Check.
func (p *Pool) watch(ctx context.Context, checked func()) {
	var lastCheck, lastMeasure time.Time
	var lastImport string
	op.Every(ctx, time.Second, func() bool {
		if id, err := p.Served.ImportID(ctx); err == nil && id != lastImport || time.Since(lastCheck) >= checkInterval {
			lastImport, lastCheck = id, time.Now()
			err = p.Check(ctx)
			checked()
			if err == nil && time.Since(lastMeasure) >= measureInterval {
				lastMeasure, err = time.Now(), p.Measure(ctx)
			}
			if ctx.Err() == nil && p.logOnce.IsNewError("check", err) {
				p.log.WithError(err).Error("cannot check the role of the pool")
			}
		}
		return true
	})
}

// Check reads the pool's role, demotes an active copy that another host has superseded, and reports conflicts.
func (p *Pool) Check(ctx context.Context) error {
	if !p.changing.TryAcquire(exclusive) {
		return nil // waiting would block the streams of a round, and the lock's owner keeps the role current
	}
	l, err := p.refresh(ctx)
	p.changing.Release(exclusive)
	if err != nil || l.role.IsStandby || l.importID == "" {
		return err
	}
	failures := make([]error, len(p.cfg.Hosts))
	answers := p.askAll(ctx, func(ctx context.Context, host netip.AddrPort) answer {
		if !l.role.IsCopied() {
			return p.askQuietly(ctx, host)
		}
		// Act on each answer at once. A host that is down must neither stop nor delay this one.
		a := p.ask(ctx, host)
		if a.err == nil && a.Role.Supersedes(l.role.Lineage) {
			failures[slices.Index(p.cfg.Hosts, host)] = p.yieldTo(ctx, a.state)
		}
		return a
	})
	return errors.Join(append(failures, p.reportConflicts(ctx, answers))...)
}

func (p *Pool) reportConflicts(ctx context.Context, answers []answer) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	// This reading must be later than the answers, because a round can begin at any time.
	own, err := p.currentState(ctx)
	if err != nil {
		return err
	}
	var conflicts []string
	if own.IsActive || !slices.ContainsFunc(answers, func(a answer) bool { return a.IsActive }) {
		for _, a := range answers {
			if conflict := p.explainConflict(ctx, own, a); conflict != "" {
				conflicts = append(conflicts, conflict)
			}
		}
	}
	p.setConcerns(ofConflicts, conflicts...)
	return nil
}

func (p *Pool) refresh(ctx context.Context) (local, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	l, err := p.read(ctx)
	if err == nil {
		err = p.settle(ctx, &l)
	}
	return l, err
}

// answer is the state of another host.
type answer struct {
	host netip.AddrPort
	state
	err error
}

func (p *Pool) ask(ctx context.Context, host netip.AddrPort) answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	s, err := call(ctx, p, host, getState, none{})
	return answer{host, s, err}
}

func (p *Pool) askAll(ctx context.Context, ask func(context.Context, netip.AddrPort) answer) []answer {
	answers := make([]answer, len(p.cfg.Hosts))
	var calls sync.WaitGroup
	for i, host := range p.cfg.Hosts {
		calls.Go(func() { answers[i] = ask(ctx, host) })
	}
	calls.Wait()
	return answers
}

// yieldTo demotes the active copy if another copy has a later state. The demoted copy keeps its own
// generation, so that the first round from the new active copy finds it diverged.
func (p *Pool) yieldTo(ctx context.Context, other state) error {
	return p.change(ctx, func(ctx context.Context, l *local) error {
		if l.role.IsCopied() && other.Role.Supersedes(l.role.Lineage) {
			p.later = other.Role.Lineage
		}
		return p.settle(ctx, l)
	})
}

// settle demotes a superseded copy, and makes the host follow the role. The caller must hold p.changing.
func (p *Pool) settle(ctx context.Context, l *local) error {
	if l.isActive() && p.later.Supersedes(l.role.Lineage) {
		p.log.WithField("generation", p.later.Generation).Warn("another copy of the pool was promoted; demoting this one")
		role := demoted(*l, l.role.Lineage)
		role.Later = p.later
		if err := p.store(ctx, l, role); err != nil {
			// Stop serving even if a full pool cannot store that. The next check tries again.
			role.Revision++
			p.Served.SetRole(role)
			return errors.Join(err, p.Served.Withdraw(ctx))
		}
	}
	p.show(*l)
	return p.park(ctx, l)
}

// keepStandby runs a round every Interval while this host has the active copy.
func (p *Pool) keepStandby(ctx context.Context) {
	for {
		began, pause := time.Now(), min(p.Interval, checkInterval)
		isDue, err := p.hasVolumesToCopy(ctx)
		if isDue {
			if err = p.Sync(ctx); err == nil {
				pause = p.Interval - time.Since(began)
			}
		}
		if ctx.Err() == nil && p.logOnce.IsNewError("round", err) {
			p.log.WithError(err).WithField("host", p.Status().Host).Warn("cannot update the standby, will retry")
		}
		select {
		case <-time.After(max(pause, time.Second)):
		case <-p.isUrgent:
		case <-ctx.Done():
			return
		}
	}
}

// hasVolumesToCopy reports whether this host should send rounds. It is false for an empty pool that was never copied,
// because that pool may have been created to receive the other host's copy.
func (p *Pool) hasVolumesToCopy(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	l, err := p.read(ctx)
	if isDue := err == nil && l.isActive() && p.standbyOf(l.role).IsValid(); !isDue || l.role.IsCopied() {
		return isDue, err
	}
	list, err := p.cfg.ZFS.Descendants(ctx, p.Parent)
	return slices.ContainsFunc(list, record.IsMarked), err
}
