package restic

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

const (
	// defaultLockWait exceeds the 30 minutes after which the lock of a dead host expires.
	defaultLockWait = time.Hour
	// maxExclusiveWait is short, because this host's backups wait meanwhile, and another's can take days.
	maxExclusiveWait = time.Minute
)

var lockBackoff = retry.Backoff{First: time.Second, Max: 20 * time.Second}

// locked runs a command that takes a lock, and waits for the locks of others. restic's --retry-lock
// would also wait for a stale lock, and would look like a stall.
func (r *Repository) locked(ctx context.Context, c command) (out *output, err error) {
	limit := r.config.LockWait
	if c.args[0] != "backup" {
		limit = min(limit, maxExclusiveWait)
	}
	wait, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for range lockBackoff.Attempts(wait) {
		if out, err = r.tryLocked(ctx, c); !errors.Is(err, ErrLocked) {
			return out, err
		}
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("restic %s was stopped: %w", c.args[0], ctx.Err())
	}
	if c.args[0] != "backup" {
		return out, fmt.Errorf("cannot remove data while another host uploads or prunes: %w", err)
	}
	return out, err
}

// tryLocked runs a command that takes a lock, and removes stale locks if necessary. Plain `unlock`
// removes a lock only if its process on this host has ended, or after 30 minutes without a refresh.
func (r *Repository) tryLocked(ctx context.Context, c command) (*output, error) {
	// Stale shared locks do not block a backup, so they would pile up where nothing else runs.
	orphans, err := r.orphanedScratch()
	if err != nil {
		return nil, fmt.Errorf("cannot read restic's temporary directory: %w", err)
	}
	if len(orphans) > 0 {
		// After other errors, the command can still succeed, and the next one retries the removal.
		if err := r.Unlock(ctx); errors.Is(err, ErrStalled) {
			return nil, err
		} else if err != nil {
			orphans = orphans[1:]
		}
		for _, dir := range orphans {
			if err := os.RemoveAll(dir); err != nil {
				return nil, fmt.Errorf("cannot remove restic's temporary files: %w", err)
			}
		}
	}
	out, err := r.attempt(ctx, c)
	if !errors.Is(err, ErrLocked) {
		return out, err
	}
	if err := r.Unlock(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLocked, err)
	}
	return r.attempt(ctx, c)
}
