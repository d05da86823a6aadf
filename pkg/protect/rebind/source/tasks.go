package source

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
)

// resultLifetime covers several calls of csi-provisioner, which pauses for up to five minutes.
const resultLifetime = 30 * time.Minute

// tasks runs work that can take longer than a call. A later call with the same key collects the result.
type tasks struct {
	background context.Context
	patience   time.Duration
	// keepsLate keeps a result for all later calls if one call has timed out waiting for it. A claim needs the answers
	// of all pools in one call. If collecting a result removed it, one slow pool could always be starting again just
	// when another has its answer.
	keepsLate bool
	running   sync.WaitGroup
	mu        sync.Mutex
	byKey     map[string]*task
}

// work calls report with the text that a call returns while it runs.
type work func(ctx context.Context, report func(string)) ([]reassign.Candidate, error)

type task struct {
	done   chan struct{}
	result []reassign.Candidate
	err    error
	// The other fields are protected by tasks.mu.
	state  string
	ended  time.Time
	isLate bool
}

// do returns the result of w, or fault.Unavailable with its state.
func (ts *tasks) do(ctx context.Context, key, state string, w work) ([]reassign.Candidate, error) {
	t := ts.join(key, state, w)
	if t == nil {
		return nil, fault.New(fault.Unavailable, "the storage host's daemon is stopping")
	}
	ctx, cancel := context.WithTimeout(ctx, ts.patience)
	defer cancel()
	select {
	case <-t.done:
	case <-ctx.Done():
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if t.ended.IsZero() {
		t.isLate = true
		return nil, fault.New(fault.Unavailable, "%s", t.state)
	}
	if isKept := ts.keepsLate && t.isLate && t.err == nil; !isKept && ts.byKey[key] == t {
		delete(ts.byKey, key)
	}
	return t.result, t.err
}

// join returns nil if no work may start any more.
func (ts *tasks) join(key, state string, w work) *task {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	maps.DeleteFunc(ts.byKey, func(_ string, t *task) bool { return !t.ended.IsZero() && time.Since(t.ended) > resultLifetime })
	if t := ts.byKey[key]; t != nil || ts.background.Err() != nil {
		return t
	}
	t := &task{done: make(chan struct{}), state: state}
	ts.byKey[key] = t
	ts.running.Go(func() {
		defer close(t.done)
		t.result, t.err = w(ts.background, func(state string) {
			ts.mu.Lock()
			defer ts.mu.Unlock()
			t.state = state
		})
		ts.mu.Lock()
		defer ts.mu.Unlock()
		t.ended = time.Now()
	})
	return t
}

func (ts *tasks) wait() {
	<-ts.background.Done()
	ts.mu.Lock() // a call of join may be about to start its work
	clear(ts.byKey)
	ts.mu.Unlock()
	ts.running.Wait()
}
