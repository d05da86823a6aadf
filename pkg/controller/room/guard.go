package room

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Config holds the settings and dependencies of a Guard.
type Config struct {
	ZFS  pool.ZFS
	Host pool.Host
	// Operation limits the wait for blocks that ZFS is still freeing.
	Operation time.Duration
	Log       logrus.FieldLogger
}

// Guard shares the free space of all pools among Tarn's own uses.
type Guard struct {
	cfg   Config
	pools *pool.Set
	trash Trash
	// accounts never changes.
	accounts map[*pool.Pool]*account
	// ledgers is keyed by ZFS pool. The map never changes.
	ledgers map[string]*ledger
	logOnce op.LogOnce
}

// account has the running calls of one pool.
type account struct {
	// promised counts the bytes of the calls of Spare, and admitted those of the calls that Admit has allowed.
	promised, admitted atomic.Int64
	// canPeek is true if Measure last found the parent mounted, and with the same available space as its volumes.
	canPeek atomic.Bool
}

// ledger has the jobs of one ZFS pool.
type ledger struct {
	mu     sync.Mutex
	leases []*Lease
	// stops is keyed by Job.Key.
	stops map[string]stop
	// snapshots has its own mutex.
	snapshots holdings
	// pauses counts the operations during which no trash yields to the headroom.
	pauses atomic.Int32
}

// stop describes a job that has run out of space.
type stop struct {
	takenBytes int64
	at         time.Time
}

// stopLifetime limits the memory of a stop, because a source can shrink.
const stopLifetime = 24 * time.Hour

// New returns a Guard, which is ready after SetTrash.
func New(cfg Config, pools *pool.Set) *Guard {
	g := &Guard{cfg: cfg, pools: pools, accounts: map[*pool.Pool]*account{}, ledgers: map[string]*ledger{}}
	for _, p := range pools.All() {
		g.accounts[p] = &account{}
		g.ledgers[zfs.PoolOf(p.Parent)] = &ledger{stops: map[string]stop{}, snapshots: holdings{bytes: map[string]int64{}}}
	}
	return g
}

func (g *Guard) ledgerOf(p *pool.Pool) *ledger { return g.ledgers[zfs.PoolOf(p.Parent)] }

// Job describes work that takes space from a pool.
type Job struct {
	Pool *pool.Pool
	// Key is empty, or equal for all attempts at the same work. After a stop, the next attempt waits for more space.
	Key string
	// Bytes is the space that the job is known to need. MostBytes is an estimate that errs on the high side.
	// Both are zero if they are unknown.
	Bytes, MostBytes int64
	// Datasets lists the children of IncomingDir that hold the job's data. It is empty if the job writes elsewhere.
	Datasets []string
	// isBeside is true if the job writes to the ZFS pool, but not below the parent.
	isBeside bool
}

func (j Job) top() string {
	if j.isBeside {
		return zfs.PoolOf(j.Pool.Parent)
	}
	return j.Pool.Parent
}

// reading is the state of a ZFS pool and its jobs.
type reading struct {
	Space
	// taken is the space that the jobs have. promised and most add up their Bytes and MostBytes.
	taken, promised, most int64
	isUnbounded           bool
}

// left returns the bytes that the jobs may still write. It is negative if they have too much.
func (r reading) left() int64 { return r.allowance(r.taken) - r.taken }

// isTight reports whether the jobs could reach their limit. Other disks or properties can multiply an estimate.
func (r reading) isTight() bool { return r.isUnbounded || r.left()/4 < r.most }

// read measures the pool of l with all its jobs. The caller must hold the ledger's mutex.
func (l *Lease) read(ctx context.Context) (r reading, err error) {
	if r.Space, err = l.guard.readSpace(ctx, l.job.Pool, l.job.top()); err != nil {
		return r, err
	}
	leases := l.ledger.leases
	if !slices.Contains(leases, l) {
		l.availableAtStart, leases = r.available, append(slices.Clip(leases), l)
	}
	for _, other := range leases {
		if err := other.measure(ctx); err != nil {
			return r, err
		}
		r.taken, r.promised, r.most = r.taken+other.taken, r.promised+max(other.job.Bytes, other.taken), r.most+max(other.job.MostBytes, other.taken)
		r.isUnbounded = r.isUnbounded || other.job.Bytes == 0
	}
	l.isVacant = l.isVacant && !l.guard.isInUse(l.job.Pool)
	if l.isVacant {
		r.total = 0
	}
	return r, nil
}

// refusal is the cause of the error for a job that does not fit.
type refusal struct {
	text string
	// shortfall is the space that the job lacks.
	shortfall int64
	// wanted is the free space with which the job is sure to fit, or zero.
	wanted int64
}

func (r *refusal) Error() string { return r.text }

// admit returns a *refusal unless the job fits beside the others and plannedBytes. The caller must hold the ledger's mutex.
func (l *Lease) admit(ctx context.Context, plannedBytes int64) (reading, error) {
	maps.DeleteFunc(l.ledger.stops, func(_ string, s stop) bool { return time.Since(s.at) > stopLifetime })
	needed, enough, amount := l.job.Bytes, l.job.Bytes, "it needs "+rounded(l.job.Bytes)
	if s, ok := l.ledger.stops[l.job.Key]; ok && s.takenBytes >= needed {
		// Each attempt gets a quarter more than the last, so there are few of them.
		needed, enough, amount = s.takenBytes+s.takenBytes/4, 0, "an earlier attempt was stopped after "+rounded(s.takenBytes)
		if l.job.MostBytes > s.takenBytes {
			needed, enough = min(needed, l.job.MostBytes), l.job.MostBytes
		}
	}
	r, err := l.read(ctx)
	if err != nil {
		return r, err
	}
	r.available -= plannedBytes
	if r.isTight() || needed > r.left() {
		if l.isVacant, err = l.guard.isVacant(ctx, l.job.Pool, r.Space); err != nil {
			return r, err
		} else if l.isVacant {
			r.total = 0
		}
	}
	others := r.promised - max(l.job.Bytes, l.taken)
	spare := r.allowance(r.taken) - others
	if needed <= spare && spare > 0 {
		return r, nil
	}
	no := &refusal{shortfall: max(needed, 1) - spare}
	if enough > 0 {
		no.wanted = enough + others + plannedBytes - r.taken + r.jobLimit()
	}
	no.text = fmt.Sprintf("pool %q can spare only %s", l.job.Pool.Name, rounded(spare))
	if needed > 0 {
		no.text = amount + ", but " + no.text
	}
	if others+plannedBytes > 0 {
		no.text += fmt.Sprintf(" beside %s for other restores or copies", rounded(others+plannedBytes))
	}
	return r, no
}

func rounded(bytes int64) string { return volume.Size(max(bytes, 0)).Rounded() }

// advice ends each error. It does not recommend emptying the trash, which can have the only copy of a claim's data.
func (g *Guard) advice(p *pool.Pool) string {
	if g.hasTrash(p) {
		return "free up space; `tarn trash list` shows what the trash takes"
	}
	return "free up space"
}

func (g *Guard) exhausted(p *pool.Pool, why error) error {
	return fault.New(fault.Exhausted, "%v: %s", why, g.advice(p))
}

var freeingBackoff = retry.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}

// Begin admits a job. It evicts deleted volumes only if the job is then sure to fit, and otherwise returns
// fault.Exhausted. The job must run with the returned context, which ends if the pool gets too full.
func (g *Guard) Begin(ctx context.Context, job Job) (context.Context, *Lease, error) {
	l := g.newLease(job)
	l.ctx, l.cancel = context.WithCancelCause(ctx)
	var no *refusal
	err := g.WithRoom(ctx, func() error {
		err := l.enterOnceFreed(ctx)
		if errors.As(err, &no) && no.wanted > 0 && !job.isBeside {
			return errors.Join(err, zfs.ErrNoSpace)
		}
		return err
	}, func(context.Context) (Needs, error) { return Needs{job.Pool: no.wanted}, nil })
	if errors.As(err, &no) {
		err = g.exhausted(job.Pool, no)
	}
	if err != nil {
		l.cancel(err)
		return nil, nil, err
	}
	l.start()
	return l.ctx, l, nil
}

// enterOnceFreed waits for destroyed datasets, such as that of a failed attempt, if their space makes the job fit.
func (l *Lease) enterOnceFreed(ctx context.Context) error {
	wait, cancel := context.WithTimeout(ctx, l.guard.cfg.Operation)
	defer cancel()
	var err error
	for range freeingBackoff.Attempts(wait) {
		var no *refusal
		if err = l.enter(ctx); !errors.As(err, &no) {
			return err
		}
		freeing, failure := l.guard.freeing(ctx, l.job.Pool)
		if failure != nil {
			return failure
		}
		if freeing < no.shortfall {
			return err
		}
	}
	return cmp.Or(err, wait.Err())
}

func (g *Guard) freeing(ctx context.Context, p *pool.Pool) (int64, error) {
	bytes, err := op.Get(ctx, g.runner(), func(ctx context.Context) (int64, error) { return g.cfg.Host.Freeing(ctx, p.Parent) })
	return bytes, wrapRead(p, err)
}

// Plan adds up the jobs of a dry run. The zero value is ready for use.
type Plan struct {
	// Doubts has a warning for each accepted job that could still be stopped.
	Doubts []string
	bytes  map[*ledger]int64
}

// Check returns fault.Exhausted if Begin would refuse a job after those of the plan. Otherwise it adds the job to the plan.
func (g *Guard) Check(ctx context.Context, job Job, plan *Plan) error {
	l := g.newLease(job)
	l.ledger.mu.Lock()
	r, err := l.admit(ctx, plan.bytes[l.ledger])
	l.ledger.mu.Unlock()
	if no, ok := errors.AsType[*refusal](err); ok {
		fits := false
		err = nil
		if no.wanted > 0 {
			fits, err = op.Get(ctx, g.runner(), func(ctx context.Context) (bool, error) {
				return g.couldFit(ctx, Needs{job.Pool: no.wanted})
			})
		}
		if err == nil && !fits {
			return g.exhausted(job.Pool, no)
		}
	}
	if err != nil {
		return err
	}
	if job.Bytes == 0 && job.MostBytes > r.left() {
		plan.Doubts = append(plan.Doubts, fmt.Sprintf("%s may need up to %s, and is stopped if it exceeds the %s that pool %q can spare",
			job.Key, rounded(job.MostBytes), rounded(r.left()), job.Pool.Name))
	}
	if plan.bytes == nil {
		plan.bytes = map[*ledger]int64{}
	}
	plan.bytes[l.ledger] += job.Bytes
	return nil
}
