// Package detached runs restores that outlast their commands. A command finds its restore again by a key that derives
// from its arguments. The state is only in memory, so a restart of the daemon ends all restores.
package detached

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

const (
	// maxRunning limits the restores that run at once. Each has a process of restic.
	maxRunning = 16
	// resultLife is how long a result waits for its command. After that, the command begins a new restore.
	resultLife = 24 * time.Hour
	// maxKept limits all restores, including those with such a result.
	maxKept = 256
)

var errStopping = fault.New(fault.Unavailable, "the daemon is stopping, which ends its restores: repeat the command")

// Work is a restore.
type Work func(context.Context, *backup.Pin, backup.Progress) (backup.Result, error)

// State describes a restore that runs, or whose result no command has released.
type State struct {
	Key      string         `json:"command"`
	Began    time.Time      `json:"began"`
	Ended    time.Time      `json:"ended,omitzero"`
	Progress admin.Progress `json:"progress"`
}

// Restores holds the detached restores of a daemon. It is safe for concurrent use.
type Restores struct {
	ctx     context.Context
	running sync.WaitGroup

	mu    sync.Mutex
	byKey map[string]*restore
}

type restore struct {
	// Restores.mu protects State, and changed, which is closed and replaced with each progress report.
	State
	changed chan struct{}
	cancel  context.CancelCauseFunc
	pin     backup.Pin
	// replaces has the IDs of the volumes whose data the restore is to replace.
	replaces []string
	// result and err are valid once ended is closed.
	ended  chan struct{}
	result backup.Result
	err    error
}

// New returns an empty set. All its restores end with ctx.
func New(ctx context.Context) *Restores { return &Restores{ctx: ctx, byKey: map[string]*restore{}} }

// Wait returns once the context of New and all restores have ended.
func (rs *Restores) Wait() {
	<-rs.ctx.Done()
	rs.List() // waits for a start that has passed its check of the context
	rs.running.Wait()
}

// Follow reports the progress of the restore with a key, and returns its result. It begins work unless such a restore
// exists. work can be nil, and the error is then fault.NotFound instead. The restore continues if ctx ends.
// A result with volumes stays until Release, because the command may still be waiting for other hosts.
func (rs *Restores) Follow(ctx context.Context, key string, work Work, progress backup.Progress) (backup.Result, error) {
	return rs.FollowReplacement(ctx, key, nil, work, progress)
}

// FollowReplacement is like Follow for a restore that is to replace the data of volumes.
func (rs *Restores) FollowReplacement(ctx context.Context, key string, volumeIDs []string, work Work, progress backup.Progress) (backup.Result, error) {
	r, isNew, err := rs.findOrStart(key, volumeIDs, work)
	if err != nil {
		return backup.Result{}, err
	}
	for ctx.Err() == nil {
		rs.mu.Lock()
		state, changed := r.State, r.changed
		rs.mu.Unlock()
		progress(state.Progress)
		select {
		case <-changed:
		case <-ctx.Done():
		case <-r.ended:
			if r.err != nil || len(r.result.Backups) == 0 {
				rs.forget(r) // the next command tries again
			}
			result := r.result
			if !isNew {
				result.Warnings = append(slices.Clone(result.Warnings), "this is the result of the restore that began at "+state.Began.Format(time.RFC3339)+", from the backups of that time")
			}
			return result, r.err
		}
	}
	if rs.ctx.Err() != nil {
		return backup.Result{}, errStopping
	}
	return backup.Result{}, ctx.Err()
}

func (rs *Restores) findOrStart(key string, replaces []string, work Work) (_ *restore, isNew bool, _ error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	running := slices.DeleteFunc(rs.states(), func(s State) bool { return !s.Ended.IsZero() })
	switch r := rs.byKey[key]; {
	case r != nil:
		return r, false, nil
	case work == nil:
		return nil, false, fault.New(fault.NotFound, "the earlier restore has ended, and its volume is gone or was used: repeat the command to begin again")
	case rs.ctx.Err() != nil:
		return nil, false, errStopping
	case len(running) >= maxRunning || len(rs.byKey) >= maxKept:
		return nil, false, fault.New(fault.Exhausted, "this host already has %d restores: finish or cancel one from `tarn status`", len(rs.byKey))
	}
	ctx, cancel := context.WithCancelCause(rs.ctx)
	r := &restore{
		State:   State{Key: key, Began: time.Now(), Progress: admin.Progress{Total: 1, Text: "starting"}},
		changed: make(chan struct{}), cancel: cancel, ended: make(chan struct{}), replaces: replaces,
	}
	rs.byKey[key] = r
	rs.running.Go(func() { rs.run(ctx, r, work) })
	return r, true, nil
}

func (rs *Restores) run(ctx context.Context, r *restore, work Work) {
	defer r.cancel(nil)
	r.result, r.err = work(ctx, &r.pin, func(p admin.Progress) {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		close(r.changed)
		r.Progress, r.changed = p, make(chan struct{})
	})
	if errors.Is(context.Cause(ctx), backup.ErrCanceled) {
		r.err = backup.ErrCanceled
	} else if ctx.Err() != nil {
		r.err = errStopping
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r.Ended = time.Now()
	close(r.ended)
}

func (rs *Restores) forget(r *restore) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.byKey[r.Key] == r {
		delete(rs.byKey, r.Key)
	}
}

// Find returns the pin of the restore with a key, or nil. It also returns the volumes of a restore that has ended.
func (rs *Restores) Find(key string) (*backup.Pin, []backup.Row) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	switch r := rs.byKey[key]; {
	case r == nil:
		return nil, nil
	case r.Ended.IsZero():
		return &r.pin, nil
	default:
		return &r.pin, r.result.Backups
	}
}

// Replacing returns the restores that are to replace the data of one of the volumes.
func (rs *Restores) Replacing(volumeIDs []string) []State {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return slices.DeleteFunc(rs.states(), func(s State) bool {
		return !slices.ContainsFunc(rs.byKey[s.Key].replaces, func(id string) bool { return slices.Contains(volumeIDs, id) })
	})
}

// Release drops the result of a restore that has ended.
func (rs *Restores) Release(key string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r := rs.byKey[key]; r != nil && !r.Ended.IsZero() {
		delete(rs.byKey, key)
	}
}

// Cancel ends the restore with a key, and waits until its unfinished volume is removed. It reports whether the
// restore was still running.
func (rs *Restores) Cancel(ctx context.Context, key string) (wasRunning bool, _ error) {
	r, _, err := rs.findOrStart(key, nil, nil)
	if err != nil {
		return false, fault.IgnoreNotFound(err)
	}
	r.cancel(backup.ErrCanceled)
	select {
	case <-r.ended:
		rs.forget(r)
		return errors.Is(r.err, backup.ErrCanceled), nil
	case <-ctx.Done():
		return true, ctx.Err()
	}
}

// List returns the restores, oldest first.
func (rs *Restores) List() []State {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.states()
}

// states drops the expired results, and returns the rest. The caller holds rs.mu.
func (rs *Restores) states() (list []State) {
	maps.DeleteFunc(rs.byKey, func(_ string, r *restore) bool { return !r.Ended.IsZero() && time.Since(r.Ended) > resultLife })
	for _, r := range rs.byKey {
		list = append(list, r.State)
	}
	slices.SortFunc(list, func(a, b State) int { return a.Began.Compare(b.Began) })
	return list
}
