package fakezfs

import (
	"context"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Call describes a method call for Observe.
type Call struct {
	// Verb is the method name in lower case. Name is the dataset or directory argument.
	Verb, Name string
	Err        error
}

// faults holds the injected faults and the pool state, which apply to every call.
type faults struct {
	mu       sync.Mutex
	count    int
	failAt   int
	failErr  error
	lateAt   int // fails after it took effect
	lateErr  error
	cutAt    int
	cutErr   error
	observe  func(Call)
	refuses  bool
	state    string        // of the pool while it is not suspended
	mounting bool          // an import or mount is in progress
	resumed  chan struct{} // closed unless the pool is suspended
}

// FailNth makes the n-th call from now fail once with err and without effect; 1
// is the next.
func (f *ZFS) FailNth(n int, err error) {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	f.faults.failAt, f.faults.failErr = f.faults.count+n, err
}

// FailAfterNth makes the n-th call from now take effect but return err. This simulates a
// caller that is killed before it sees the result.
func (f *ZFS) FailAfterNth(n int, err error) {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	f.faults.lateAt, f.faults.lateErr = f.faults.count+n, err
}

// CutAfter allows n more calls and fails all later ones with err. This simulates a process
// that is killed at that point.
func (f *ZFS) CutAfter(n int, err error) {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	f.faults.cutAt, f.faults.cutErr = f.faults.count+n+1, err
}

// Heal cancels FailNth, FailAfterNth and CutAfter.
func (f *ZFS) Heal() {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	f.faults.failAt, f.faults.lateAt, f.faults.cutAt = 0, 0, 0
}

// Calls returns the number of calls so far.
func (f *ZFS) Calls() int {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	return f.faults.count
}

// Observe sets a function to call after each call. A nil fn removes it.
func (f *ZFS) Observe(fn func(Call)) {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	f.faults.observe = fn
}

// Suspend makes every call hang until Resume, or until its context ends.
func (f *ZFS) Suspend() {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	select {
	case <-f.faults.resumed:
		f.faults.resumed = make(chan struct{})
	default:
	}
}

// SuspendRefusing makes every command, including reads, fail immediately with
// zfs.ErrSuspended. The kernel does this once it has detected the suspension.
func (f *ZFS) SuspendRefusing() {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	f.faults.refuses = true
}

// Resume simulates `zpool clear` and unblocks waiting calls.
func (f *ZFS) Resume() {
	f.faults.mu.Lock()
	defer f.faults.mu.Unlock()
	f.faults.refuses = false
	select {
	case <-f.faults.resumed:
	default:
		close(f.faults.resumed)
	}
}

// commands are the calls that run zfs(8).
var commands = map[string]bool{
	"get": true, "children": true, "available": true, "looksempty": true,
	"snapshot": true, "snapshots": true, "snapshotuses": true, "clone": true, "copy": true, "dropcopy": true, "keysmissing": true,
	"create": true, "destroy": true, "set": true, "inherit": true, "promote": true, "rename": true,
	"bookmark": true, "history": true, "timeline": true, "written": true, "rollback": true,
	"keystates": true, "keystatesof": true, "loadkey": true, "checkkey": true, "unloadkey": true, "changekey": true,
}

// begin enters the failpoint that the real implementation has for verb.
func begin(ctx context.Context, verb string) (ended func(), err error) {
	switch {
	case commands[verb]:
		return failpoint.Begin(ctx, failpoint.Child, "zfs "+verb)
	case strings.HasSuffix(verb, "mount"):
		return failpoint.Begin(ctx, failpoint.Mount, verb)
	case verb == "setroot", verb == "release":
		return failpoint.Begin(ctx, failpoint.File, verb)
	}
	return func() {}, nil
}

// do applies injected faults and runs a call under the lock.
func do[T any](ctx context.Context, f *ZFS, verb, name string, call func() (T, error)) (T, error) {
	ended, err := begin(ctx, verb)
	if err != nil {
		var none T
		return none, err
	}
	defer ended()
	result, err := pass(ctx, f, verb, name, call)
	f.faults.mu.Lock()
	observe := f.faults.observe
	f.faults.mu.Unlock()
	if observe != nil {
		observe(Call{Verb: verb, Name: name, Err: err})
	}
	return result, err
}

func do0(ctx context.Context, f *ZFS, verb, name string, call func() error) error {
	_, err := do(ctx, f, verb, name, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

func pass[T any](ctx context.Context, f *ZFS, verb, name string, call func() (T, error)) (T, error) {
	var none T
	f.faults.mu.Lock()
	f.faults.count++
	var early, late error
	switch g := &f.faults; {
	case g.count == g.failAt:
		early = g.failErr
	case g.cutAt > 0 && g.count >= g.cutAt:
		early = g.cutErr
	case g.refuses && commands[verb]:
		early = refuse(zfs.ErrSuspended, "cannot open '%s': pool I/O is currently suspended", name)
	}
	if f.faults.count == f.faults.lateAt {
		late = f.faults.lateErr
	}
	resumed := f.faults.resumed
	f.faults.mu.Unlock()
	if early != nil {
		return none, early
	}
	if err := ctx.Err(); err != nil {
		return none, err
	}
	select {
	case <-resumed:
	default:
		select {
		case <-resumed:
		case <-ctx.Done():
			return none, ctx.Err()
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	result, err := call()
	if err == nil && late != nil {
		return none, late
	}
	return result, err
}
