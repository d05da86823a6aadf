package room

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// The quota is on IncomingDir, because a zvol cannot have one, and because it must cover all jobs together.

// slack returns the bytes by which the quota exceeds the jobs' limit, which is half of the way to the bottom.
// A poll must find the limit exceeded, because ZFS can stall a writer just below a quota instead of failing it.
func (r reading) slack() int64 { return max(0, r.available-r.left()-r.bottom()) / 2 }

// limit makes the quota follow a reading, and returns the bytes that the jobs can still write. The caller must hold
// the ledger's mutex.
func (l *Lease) limit(ctx context.Context, r reading) (leftBytes int64, err error) {
	if len(l.job.Datasets) == 0 {
		return r.left(), nil
	}
	g, p := l.guard, l.job.Pool
	d, err := g.spaceOf(ctx, p.Dataset(record.IncomingDir))
	if err != nil && !isMissing(err) {
		return 0, wrapRead(p, err)
	}
	have, used := d.QuotaBytes, d.UsedBytes
	l.hasQuota = l.hasQuota || have > 0
	switch wanted := used + r.left() + r.slack(); {
	case have == 0 && (l.isVacant || !r.isTight()):
		return r.left(), nil
	case l.isVacant:
		return r.left(), g.setQuota(ctx, p, 0)
	case have > 0 && max(wanted-have, have-wanted) <= r.step():
		return min(r.left(), have-used), nil
	case isMissing(err):
		err := g.runner().Do(ctx, func(ctx context.Context) error { return g.pools.CreateContainer(ctx, p.Dataset(record.IncomingDir)) })
		if err != nil {
			return 0, err
		}
		fallthrough
	default:
		l.hasQuota = true
		return r.left(), g.setQuota(ctx, p, max(wanted, 1))
	}
}

// failWrites ends a stopped job that still waits in the kernel, by lowering the quota to the space in use.
// A killed `zfs receive` first writes its queue. In a nearly full pool, the writes of a busy pod can win
// every transaction group, so the job would wait as long as the pod writes (dsl_dir_tempreserve_impl).
func (l *Lease) failWrites(ctx context.Context) error {
	l.ledger.mu.Lock()
	defer l.ledger.mu.Unlock()
	// The quota also applies to the other jobs. If the pool is still too full, their own polls stop them.
	isRunning := func(other *Lease) bool {
		return other.job.Pool == l.job.Pool && len(other.job.Datasets) > 0 && other.stopped == nil
	}
	if l.hasReturned || len(l.job.Datasets) == 0 || slices.ContainsFunc(l.ledger.leases, isRunning) {
		return nil
	}
	d, err := l.guard.spaceOf(ctx, l.job.Pool.Dataset(record.IncomingDir))
	isQuotaReached := d.QuotaBytes > 0 && d.QuotaBytes <= d.UsedBytes
	if err != nil || isQuotaReached {
		return wrapRead(l.job.Pool, err)
	}
	l.hasQuota = true
	// If a write has come in between, ZFS refuses the quota, and the next poll tries again.
	if err := l.guard.setQuota(ctx, l.job.Pool, d.UsedBytes); !errors.Is(err, zfs.ErrBadValue) {
		return err
	}
	return nil
}

// setQuota removes the quota if bytes is zero.
func (g *Guard) setQuota(ctx context.Context, p *pool.Pool, bytes int64) error {
	name, quota := p.Dataset(record.IncomingDir), zfs.Setting{Name: "quota", Value: "none"}
	if bytes > 0 {
		quota.Value = strconv.FormatInt(bytes, 10)
	}
	err := g.runner().Do(context.WithoutCancel(ctx), func(ctx context.Context) error { return g.cfg.ZFS.Set(ctx, name, quota) })
	return pool.WrapError(err, "set the quota of %s", name)
}

// liftQuota removes the quota, or leaves that to the pool's other jobs. The caller must hold the ledger's mutex,
// and l must not be in the ledger.
func (l *Lease) liftQuota(ctx context.Context) {
	if !l.hasQuota {
		return
	}
	var err error
	if heir := l.ledger.limitedIn(l.job.Pool); heir != nil {
		// A finished volume has left IncomingDir, so the quota must shrink.
		heir.hasQuota = true
		err = heir.review(context.WithoutCancel(ctx), 0)
	} else {
		err = l.guard.setQuota(ctx, l.job.Pool, 0)
	}
	if err != nil {
		l.guard.cfg.Log.WithError(err).WithField("pool", l.job.Pool.Name).Warn("cannot update a temporary quota, will retry")
	}
}

// limitedIn returns a lease whose job writes to the IncomingDir of p, or nil.
func (d *ledger) limitedIn(p *pool.Pool) *Lease {
	if i := slices.IndexFunc(d.leases, func(l *Lease) bool { return l.job.Pool == p && len(l.job.Datasets) > 0 }); i >= 0 {
		return d.leases[i]
	}
	return nil
}

// LiftStaleQuota removes a quota that a crash has left on IncomingDir, and reports whether there was one.
func (g *Guard) LiftStaleQuota(ctx context.Context, p *pool.Pool) (bool, error) {
	ledger := g.ledgerOf(p)
	ledger.mu.Lock()
	defer ledger.mu.Unlock()
	if ledger.limitedIn(p) != nil {
		return false, nil
	}
	d, err := g.spaceOf(ctx, p.Dataset(record.IncomingDir))
	if err != nil && !isMissing(err) {
		return false, wrapRead(p, err)
	}
	if d.QuotaBytes == 0 {
		return false, nil
	}
	return true, g.setQuota(ctx, p, 0)
}
