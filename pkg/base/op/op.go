// Package op runs operations under exclusive or shared locks. Each lock is identified by a
// string, called a key. If the caller stops waiting, the locks remain until the operation
// ends. The package also has helpers for background loops.
package op

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Spec describes an operation.
type Spec struct {
	// What is the operation's name for use in messages, such as "CreateVolume".
	What string
	// Keys lists the locks that the operation needs exclusively. They are all acquired in one
	// atomic step.
	Keys []string
	// Shared lists the keys to lock for reading, such as the key of a clone's source volume.
	// Several operations can share a key. While a key is shared, no operation can lock it
	// exclusively.
	Shared []string
	// Group is the name of the pool or server on which the operation depends. It is optional.
	Group string
	// Subject names the volume of an operation that has no Keys. An operation without either counts
	// as one on the whole group, so a few stuck ones stop all others.
	Subject string
	// If Detached is true, the operation is not cancelled when the caller's context ends. Only
	// Timeout limits it. Use this when stopping halfway would leave a pool or a kernel table
	// partly changed.
	Detached bool
	// Timeout limits the operation's duration. If it is zero, only the caller's deadline
	// applies.
	Timeout time.Duration
	// Wait is the longest time to wait for a lock. The operation always waits for a shared lock.
	// It waits for an exclusive lock only if this operation or the lock owner is a background
	// operation. Otherwise it fails immediately.
	Wait time.Duration
	// Background is true if the driver started the operation on its own. Clients cannot know
	// about such an operation, so a client request that needs one of its locks waits briefly
	// instead of failing.
	Background bool
}

// Running is an operation that has not ended.
type Running struct {
	What  string
	Keys  []string
	Group string
	Since time.Time
	// Overdue is true if the operation is still running after its context has ended.
	Overdue bool
}

// Table tracks running operations and their locks. Use NewTable to create it.
type Table struct {
	mu   sync.Mutex
	held map[string]*entry // maps each exclusively locked key to its operation
	all  map[*entry]struct{}
	// refused maps a group to the error that its new operations get.
	refused map[string]error
}

type entry struct {
	Running
	subject    string
	shared     []string
	background bool
	ctx        context.Context
	// part is the context that Uninterrupted created for this operation. It is nil when no such
	// context is in use.
	part atomic.Pointer[context.Context]
	done chan struct{}
}

// entryKey is the context key for the current operation's entry.
type entryKey struct{}

// Uninterrupted returns a context that ignores the cancellation of ctx and has its own
// timeout. If ctx belongs to an operation in a Table, that operation is not reported as
// overdue until the new context ends.
func Uninterrupted(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	part, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	e, ok := ctx.Value(entryKey{}).(*entry)
	if !ok {
		return part, cancel
	}
	e.part.Store(&part)
	return part, func() {
		e.part.Store(nil)
		cancel()
	}
}

// NewTable returns an empty table.
func NewTable() *Table { return &Table{held: map[string]*entry{}, all: map[*entry]struct{}{}} }

// Do acquires the locks listed in s and runs fn. If a lock is not available, Do returns a
// fault.Busy error that identifies the conflicting operation. If ctx ends while fn is
// running, Do returns ctx's error immediately. The locks are released only when fn returns.
func (t *Table) Do(ctx context.Context, s Spec, fn func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	e, opCtx, cancel, err := t.begin(ctx, s)
	if err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() {
		defer cancel() // must run after t.end, or the operation would appear overdue
		defer t.end(e)
		defer func() {
			if p := recover(); p != nil {
				result <- &PanicError{Value: p, Stack: debug.Stack()}
			}
		}()
		result <- fn(opCtx)
	}()
	select {
	case err := <-result:
		<-e.done // wait for the unlock, so that the caller's next call does not conflict
		return err
	case <-ctx.Done():
		select {
		case err := <-result:
			<-e.done
			return err
		default:
			return fmt.Errorf("%s is still running, retry: %w", s.What, ctx.Err())
		}
	}
}

// PanicError is a panic inside an operation.
type PanicError struct {
	Value any
	// Stack is the stack trace of the panic. The error text omits it.
	Stack []byte
}

func (e *PanicError) Error() string { return fmt.Sprintf("panic: %v", e.Value) }

func (t *Table) begin(ctx context.Context, s Spec) (*entry, context.Context, context.CancelFunc, error) {
	deadline := time.Now().Add(s.Wait)
	for {
		t.mu.Lock()
		owner, activity, wait := t.conflict(s)
		if owner == nil {
			break // t.mu stays locked after the loop
		}
		t.mu.Unlock()
		left := time.Until(deadline)
		if left <= 0 || !wait {
			return nil, nil, nil, fault.New(fault.Busy, "operation %s has been %s since %s (%s ago): retry later",
				owner.What, activity, owner.Since.UTC().Format(time.RFC3339), time.Since(owner.Since).Round(time.Millisecond))
		}
		timer := time.NewTimer(left)
		select {
		case <-owner.done:
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return nil, nil, nil, ctx.Err()
		}
		timer.Stop()
	}
	defer t.mu.Unlock()
	if err := t.refused[s.Group]; err != nil {
		return nil, nil, nil, err
	}
	if err := t.checkStuck(s); err != nil {
		return nil, nil, nil, err
	}
	base := ctx
	if s.Detached {
		base = context.WithoutCancel(ctx)
	}
	var opCtx context.Context
	var cancel context.CancelFunc
	if s.Timeout > 0 {
		opCtx, cancel = context.WithTimeout(base, s.Timeout)
	} else {
		opCtx, cancel = context.WithCancel(base)
	}
	e := &entry{
		Running:    Running{What: s.What, Keys: slices.Clone(s.Keys), Group: s.Group, Since: time.Now()},
		subject:    s.subject(),
		shared:     slices.Clone(s.Shared),
		background: s.Background,
		ctx:        opCtx,
		done:       make(chan struct{}),
	}
	opCtx = context.WithValue(opCtx, entryKey{}, e)
	t.all[e] = struct{}{}
	for _, k := range s.Keys {
		t.held[k] = e
	}
	return e, opCtx, cancel, nil
}

// conflict finds a running operation that has locked a key that s needs. It returns that
// operation, a description for the error message, and whether s is allowed to wait for the
// lock. The caller must hold t.mu.
func (t *Table) conflict(s Spec) (owner *entry, activity string, wait bool) {
	for _, k := range s.Keys {
		if e := t.held[k]; e != nil {
			return e, "running for this volume", s.Background || e.background
		}
		for e := range t.all {
			if slices.Contains(e.shared, k) {
				return e, "using " + k + " as its source", s.Background || e.background
			}
		}
	}
	for _, k := range s.Shared {
		if e := t.held[k]; e != nil {
			return e, "running for the source " + k, true
		}
	}
	return nil, "", false
}

func (t *Table) end(e *entry) {
	t.mu.Lock()
	delete(t.all, e)
	for _, k := range e.Keys {
		delete(t.held, k)
	}
	t.mu.Unlock()
	close(e.done)
}

func (e *entry) isOverdue() bool {
	if part := e.part.Load(); part != nil {
		return (*part).Err() != nil
	}
	return e.ctx.Err() != nil
}

// Running returns the running operations, oldest first.
func (t *Table) Running() []Running {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []Running
	for e := range t.all {
		r := e.Running
		r.Overdue = e.isOverdue()
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b Running) int { return a.Since.Compare(b.Since) })
	return list
}

// IsLocked reports whether any operation has an exclusive lock on the given key.
func (t *Table) IsLocked(key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.held[key] != nil
}

// Drain waits until no operation runs, or until ctx ends.
func (t *Table) Drain(ctx context.Context) error {
	return t.drain(ctx, func(*entry) bool { return true })
}

func (t *Table) drain(ctx context.Context, matches func(*entry) bool) error {
	for {
		t.mu.Lock()
		var e *entry
		for running := range t.all {
			if matches(running) {
				e = running
				break
			}
		}
		t.mu.Unlock()
		if e == nil {
			return nil
		}
		select {
		case <-e.done:
		case <-ctx.Done():
			return fmt.Errorf("%s is still running: %w", e.What, ctx.Err())
		}
	}
}
