package room

import (
	"context"
	"errors"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Needs holds the bytes that a call takes from each pool.
type Needs map[*pool.Pool]int64

// NeedsFunc computes the needs of a call. It runs only if they matter.
type NeedsFunc func(context.Context) (Needs, error)

// NeedsBytes returns the NeedsFunc of a call that takes a fixed number of bytes from one pool.
func NeedsBytes(p *pool.Pool, bytes int64) NeedsFunc {
	return func(context.Context) (Needs, error) { return Needs{p: bytes}, nil }
}

// Admit returns zfs.ErrNoSpace if a call would push the pool below its floor, and thereby evict a volume with rebind
// or the snapshot of a rebind. Otherwise the needs count against other calls until release. Without those, it runs no command.
func (g *Guard) Admit(ctx context.Context, p *pool.Pool, compute NeedsFunc) (release func(), err error) {
	if !g.trash.NeedsFloor(p) {
		return func() {}, nil
	}
	needs, err := compute(ctx)
	if err != nil || needs[p] <= 0 {
		return func() {}, err
	}
	admitted := &g.accounts[p].admitted
	all, release := admitted.Add(needs[p]), func() { admitted.Add(-needs[p]) }
	s, err := g.Measure(ctx, p)
	if usable := s.expected() - s.floor() - metadataBytes; err == nil && all > usable {
		err = fault.New(fault.Exhausted, "%w: the request needs %s, but pool %s has only %s beside the deleted volumes with rebind and their snapshots: free up space, or request a smaller size; `tarn trash list` shows what the trash takes",
			zfs.ErrNoSpace, rounded(needs[p]), p.Name, rounded(usable-all+needs[p]))
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

func lacksSpace(err error) bool {
	return errors.Is(err, zfs.ErrNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// WithRoom runs a call. If the call fails for lack of space and the trash can make it fit,
// WithRoom evicts deleted volumes and repeats the call. It never evicts a volume with rebind. Errors of
// the eviction are fault.Unavailable, so that the orchestrator retries. The caller must not hold the lock of a trash.
func (g *Guard) WithRoom(ctx context.Context, call func() error, needs NeedsFunc) error {
	// The call is repeated once without a new eviction, because ZFS may have been freeing blocks.
	for idleAttempts := 0; ; {
		before := g.countEvictions()
		refusal := call()
		if !lacksSpace(refusal) || !g.usesTrash() {
			return refusal
		}
		fits, err := g.makeRoom(ctx, needs)
		if err != nil {
			return fault.New(fault.Unavailable, "cannot free the space of deleted volumes: %v; retry later", err)
		}
		if g.countEvictions() == before {
			idleAttempts++
		}
		if !fits || idleAttempts > 1 {
			return refusal
		}
	}
}

// makeRoom evicts deleted volumes until the needs are met, and waits until ZFS has freed their
// blocks. It returns false and evicts nothing if the needs cannot be met.
func (g *Guard) makeRoom(ctx context.Context, compute NeedsFunc) (bool, error) {
	needs, err := compute(ctx)
	if err != nil {
		return false, err
	}
	if len(needs) > 1 {
		if fits, err := g.couldFit(ctx, needs); !fits {
			return false, err
		}
	}
	for p, bytes := range needs {
		fits, err := g.trash.Evict(ctx, p, func(ctx context.Context) (int64, error) { return g.shortfall(ctx, p, bytes) })
		if err != nil || !fits {
			return false, err
		}
		if err := g.awaitSpace(ctx, p, bytes); err != nil {
			return false, err
		}
	}
	return true, nil
}

// shortfall returns how many bytes a pool lacks for a call, or zero.
func (g *Guard) shortfall(ctx context.Context, p *pool.Pool, needed int64) (int64, error) {
	s, err := g.Measure(ctx, p)
	if needed > 0 && g.trash.NeedsFloor(p) {
		needed += s.floor()
	}
	return max(0, needed+metadataBytes-s.expected()), err
}

// couldFit reports whether the needs would be met after all evictions that a call may cause.
func (g *Guard) couldFit(ctx context.Context, needs Needs) (bool, error) {
	for p, bytes := range needs {
		shortfall, err := g.shortfall(ctx, p, bytes)
		if err != nil {
			return false, err
		}
		if shortfall == 0 {
			continue
		}
		if freeable, err := g.trash.Freeable(ctx, p); err != nil || freeable < shortfall {
			return false, err
		}
	}
	return true, nil
}

func (g *Guard) awaitSpace(ctx context.Context, p *pool.Pool, needed int64) error {
	ctx, cancel := context.WithTimeout(ctx, g.cfg.Operation)
	defer cancel()
	for range freeingBackoff.Attempts(ctx) {
		if s, err := g.Measure(ctx, p); err != nil || s.available >= min(s.expected(), needed+metadataBytes) {
			return err
		}
	}
	return errors.New("ZFS is still freeing blocks")
}
