package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/protect/replica/send"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// smallRoundBytes is the size below which a further round would hardly shorten the pause.
	smallRoundBytes = 16 << 20
	// roundAttempts allows for volumes that are created or deleted just when a round begins.
	roundAttempts = 3
)

// MigrateRequest holds the arguments of Migrate.
type MigrateRequest struct {
	Pool string `json:"pool"`
	// To is one of the configured hosts, with or without its port.
	To     string `json:"to"`
	DryRun bool   `json:"dryRun,omitempty"`
	// MaxPause limits the final round, during which the I/O of the nodes waits.
	MaxPause time.Duration `json:"maxPause"`
}

// Progress is a step of a migration. If Text is empty, it describes the running round.
type Progress struct {
	Text          string        `json:"text,omitempty"`
	SentBytes     int64         `json:"sentBytes,omitempty"`
	ExpectedBytes int64         `json:"expectedBytes,omitempty"`
	Elapsed       time.Duration `json:"elapsed,omitempty"`
}

// migration is one call of Migrate.
type migration struct {
	*Pool
	host     netip.AddrPort
	maxPause time.Duration
	report   func(Progress)
}

// Migrate copies the pool to another host while the nodes use it, and makes that copy the active one. It does
// nothing if the survey has obstacles. The end of ctx calls the migration off, unless the handover has begun.
// After any failure, another call continues the work.
func (p *Pool) Migrate(ctx context.Context, r MigrateRequest, report func(Progress)) (Survey, error) {
	host, err := p.findHost(r.To)
	if err != nil {
		return Survey{}, err
	}
	m := migration{p, host, r.MaxPause, report}
	if !r.DryRun {
		p.migrations.Add(1)
		defer p.migrations.Add(-1)
		unlock, err := p.lockSending(ctx)
		if err != nil {
			return Survey{}, err
		}
		defer unlock()
	}
	l, err := p.read(ctx)
	switch {
	case err != nil:
		return Survey{}, err
	case l.role.Handover.To != "" && !r.DryRun:
		return Survey{}, m.finish(ctx, l.role)
	case !l.isActive():
		return Survey{}, p.notActiveError()
	}
	m.step("checking both hosts and the nodes")
	s, err := p.survey(ctx, l, host)
	if err != nil || r.DryRun || len(s.Obstacles) > 0 {
		return s, err
	}
	return s, m.run(ctx)
}

func (p *Pool) findHost(name string) (netip.AddrPort, error) {
	name = strings.TrimSpace(name)
	address, _ := netip.ParseAddr(strings.Trim(name, "[]")) // an invalid address matches no host
	for _, host := range p.cfg.Hosts {
		if host.Addr() == address || host.String() == name {
			return host, nil
		}
	}
	return netip.AddrPort{}, fault.New(fault.Invalid, "%q is not another host of this pool: use one of %v", volume.Printable(name), p.cfg.Hosts)
}

func (m migration) step(text string) { m.report(Progress{Text: text}) }

func (m migration) run(ctx context.Context) error {
	k, err := m.connect(ctx, m.host)
	if err != nil {
		return err
	}
	k.sender.Purpose = room.ForRescue
	k.sender.Restarts = new(send.Restarts) // roundAttempts is the limit
	if err := m.converge(ctx, k); err != nil {
		return err
	}
	failure := m.Served.WhileDrained(ctx, m.step, func(ctx context.Context) error { return m.handOver(ctx, k) })
	// A command that has failed may still have stored the demotion, so only the stored role counts.
	var role record.Role
	err = m.change(context.WithoutCancel(ctx), func(_ context.Context, l *local) error {
		role = l.role
		m.show(*l)
		return nil
	})
	switch {
	case err != nil:
		return fmt.Errorf("cannot read which host has the pool: %w; repeat the command", errors.Join(failure, err))
	case role.Handover.Round == "":
		return fmt.Errorf("the migration is called off: %w", cmp.Or(failure, m.notActiveError()))
	}
	return m.finish(ctx, role)
}

// converge runs rounds until a further one would not be much shorter.
func (m migration) converge(ctx context.Context, k *link) error {
	previousBytes, failures := int64(-1), 0
	for number := 1; ; number++ {
		began := time.Now()
		result, err := m.round(ctx, k, rehearsal, fmt.Sprint("round ", number))
		if err != nil {
			if failures++; failures == roundAttempts || len(result.Problems) == 0 {
				return err
			}
			m.step("warning: " + err.Error())
			continue
		}
		isShrinking := previousBytes < 0 || result.SentBytes < previousBytes*3/4
		switch took := time.Since(began); {
		case took <= m.maxPause && (result.SentBytes <= smallRoundBytes || !isShrinking):
			return nil
		case !isShrinking:
			return fault.New(fault.Aborted, "the migration is called off: the rounds do not shrink, and the last one took %s: raise --max-pause, or try when the pods write less", took.Round(time.Millisecond))
		}
		previousBytes = result.SentBytes
	}
}

// round runs one round, and reports its progress every second.
func (m migration) round(ctx context.Context, k *link, why purpose, title string) (send.Result, error) {
	began, progress := time.Now(), new(send.Progress)
	running, end := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		op.Every(running, time.Second, func() bool {
			sent, expected := progress.Bytes()
			m.report(Progress{SentBytes: sent, ExpectedBytes: expected, Elapsed: time.Since(began)})
			return true
		})
	})
	result, err := k.round(ctx, why, progress)
	end()
	if reporter.Wait(); err == nil {
		m.step(fmt.Sprintf("%s: sent %s in %s", title, volume.Size(result.SentBytes).Rounded(), time.Since(began).Round(100*time.Millisecond)))
	}
	return result, err
}

// handOver sends the final round of a drained pool, and demotes this copy.
func (m migration) handOver(ctx context.Context, k *link) error {
	limited, cancel := context.WithTimeoutCause(ctx, m.maxPause, errors.New("the final round has exceeded --max-pause"))
	defer cancel()
	result, err := m.round(limited, k, final, "final round")
	if err != nil {
		return cmp.Or(context.Cause(limited), err)
	}
	if err := m.sender.CheckUnchanged(ctx, result); err != nil {
		return err
	}
	return m.change(ctx, func(ctx context.Context, l *local) error {
		if !l.isActive() || l.importID != k.local.importID { // an import ends a drain
			return m.notActiveError()
		}
		role := record.Role{
			IsStandby: true, Lineage: l.role.With(k.remote.PoolGUID), Source: k.remote.ParentGUID, Host: m.host.Addr().String(),
			Mountpoint: l.mountpoint(), Synced: result.Taken, Handover: record.Handover{From: k.own.PoolGUID, To: k.remote.PoolGUID, Round: result.Round},
		}
		role.Term++
		return m.store(ctx, l, role)
	})
}

// finish activates the successor of a demoted copy. It continues after ctx has ended, because no host serves the pool.
func (m migration) finish(ctx context.Context, role record.Role) error {
	ctx = context.WithoutCancel(ctx)
	if role.Handover.Round == "" {
		if a := m.ask(ctx, m.host); a.err != nil || !a.IsActive || a.Role.ID != role.ID {
			return cmp.Or(a.err, m.notActiveError())
		}
		return nil
	}
	m.step("handing over")
	if err := m.Served.Announce(ctx); err != nil {
		m.step("warning: keep this host running until these nodes have followed: " + err.Error())
	}
	if _, err := call(ctx, m.Pool, m.host, takeOver, handover{role.Handover.Round, role.Lineage}); err != nil {
		return fmt.Errorf("this copy is demoted, but the target has not confirmed that it serves the pool: %w; I/O may wait until you repeat the command", err)
	}
	m.log.WithField("host", m.host.String()).Info("migrated the pool")
	return m.change(ctx, func(ctx context.Context, l *local) error {
		role := l.role
		role.Handover.Round = ""
		return errors.Join(m.store(ctx, l, role), m.park(ctx, l))
	})
}
