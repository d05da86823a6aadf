package pool

import (
	"context"
	"errors"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

const (
	// poolProbeTimeout is the timeout for checking whether a pool still responds. The check runs
	// after a listing of the pool has timed out.
	poolProbeTimeout = 10 * time.Second
	// MaxListFactor caps the listing timeout, as a multiple of the operation timeout.
	MaxListFactor = 8
)

// ListTimeout returns the timeout for listing a pool. The initial value is the operation
// timeout. HandleListTimeout increases the value when a listing times out.
func (s *Set) ListTimeout(pool string) time.Duration {
	p := s.pools[pool]
	if p == nil {
		return s.cfg.Operation
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.listTimeout, s.cfg.Operation)
}

// HandleListTimeout handles an error from listing a pool. If the listing timed out but the
// pool still responds, the timeout for the next listing is doubled. This keeps a large pool
// on slow disks usable. An error that is not a timeout is returned unchanged.
func (p *Pool) HandleListTimeout(ctx context.Context, err error) error {
	if !isTimeout(err) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, min(poolProbeTimeout, p.cfg.Operation))
	defer cancel()
	if err := p.Open(ctx); err != nil {
		return p.HandlePoolTimeout(err)
	}
	took := p.set.ListTimeout(p.Name)
	next := min(2*took, MaxListFactor*p.cfg.Operation)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listTimeout = next
	return fault.New(fault.Unavailable, "pool %q responds, but listing it timed out after %s; the next timeout is %s: %w", p.Name, took, next, err)
}

// HandlePoolTimeout marks a pool as unusable if err is a timeout. RPCs then fail immediately
// until the pool is reopened.
func (p *Pool) HandlePoolTimeout(err error) error {
	if !isTimeout(err) {
		return err
	}
	err = fault.New(fault.Unavailable, "pool %q does not respond: check `zpool status` and the running commands: %w", p.Name, err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = err
	return err
}

// isTimeout reports whether an operation timed out or was blocked by an earlier operation
// that is still running.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, fault.Busy)
}
