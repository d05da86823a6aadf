package pool

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// LockWait is how long an RPC waits for a volume that background work has locked.
	// Background work waits equally long for a volume that an RPC has locked.
	LockWait = 5 * time.Second
	// StepTimeout limits one step of background work, such as the reconcile of one volume. For
	// example, it ends the wait for a zvol's device if the encryption key is not loaded.
	StepTimeout = 20 * time.Second
	// stepGrace is how long background work waits for a step that has timed out.
	stepGrace = 2 * time.Second
)

// Change returns a Runner that locks the given volumes, in addition to the keys of spec. The
// operation continues if its caller cancels. Its default timeout is the operation timeout.
func (s *Set) Change(spec op.Spec, ids ...volume.ID) op.Runner {
	keys := slices.Clone(spec.Keys)
	for _, id := range ids {
		keys = append(keys, id.String())
	}
	slices.Sort(keys)
	spec.Keys, spec.Detached, spec.Wait = slices.Compact(keys), true, LockWait
	return func(ctx context.Context, fn func(context.Context) error) error {
		if err := s.checkNotSuspended(ctx, ids...); err != nil {
			return err
		}
		return s.Operation(ids[0].Pool, spec).Do(ctx, func(ctx context.Context) error {
			if err := s.checkNotSuspended(ctx, ids...); err != nil { // an exchange can have begun during the wait for the locks
				return err
			}
			defer func() {
				for _, id := range ids {
					s.modified.add(id)
					if p := s.pools[id.Pool]; p != nil {
						p.changes.Add(1)
						p.markForRereading(id)
					}
				}
			}()
			return fn(ctx)
		})
	}
}

// Read returns a Runner that locks nothing. It returns at the deadline of its context, even if
// the operation is blocked on a suspended pool.
func (s *Set) Read(what, pool string) op.Runner {
	return s.Operation(pool, op.Spec{What: what, Timeout: s.ListTimeout(pool)})
}

// ReadVolume is like Read for an operation on one volume. If such operations get stuck, the pool
// still serves its other volumes.
func (s *Set) ReadVolume(what string, id volume.ID) op.Runner {
	return s.Operation(id.Pool, op.Spec{What: what, Subject: id.String(), Timeout: s.ListTimeout(id.Pool)})
}

// Operation returns a Runner for an operation that counts as a call of the named pool. A drain
// waits for such calls, and refuses new ones. The pool's name is empty for an operation outside
// the pools. The default timeout is the operation timeout.
func (s *Set) Operation(pool string, spec op.Spec) op.Runner {
	spec.Group, spec.Timeout = groupOf(pool), cmp.Or(spec.Timeout, s.cfg.Operation)
	return s.ops.Runner(spec)
}

// Exclusive returns a Runner that only holds a lock. It has no timeout and belongs to no pool.
func (s *Set) Exclusive(what, key string) op.Runner {
	return s.ops.Runner(op.Spec{What: what, Keys: []string{key}})
}

func groupOf(pool string) string {
	if pool == "" {
		return ""
	}
	return "pool " + pool
}

// Background returns a Runner that locks the given key for a short step of background work. An RPC
// that needs the same lock waits briefly instead of failing at once.
//
// If the step hangs, the Runner returns after a timeout, but the key stays locked.
func (s *Set) Background(what, pool, key string) op.Runner {
	timeout := min(StepTimeout, s.cfg.Operation)
	run := s.Operation(pool, op.Spec{What: what, Keys: []string{key}, Detached: true, Timeout: timeout, Wait: LockWait, Background: true})
	return func(ctx context.Context, fn func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, LockWait+timeout+stepGrace)
		defer cancel()
		defer s.cfg.Heartbeat.Beat()
		return run.Do(ctx, fn)
	}
}

// IsLocked reports whether an operation holds the lock of a volume.
func (s *Set) IsLocked(id volume.ID) bool { return s.ops.IsLocked(id.String()) }

// Operations returns the running operations.
func (s *Set) Operations() []op.Running { return s.ops.Running() }

// Wait waits until no operation is running.
func (s *Set) Wait(ctx context.Context) error { return s.ops.Drain(ctx) }
