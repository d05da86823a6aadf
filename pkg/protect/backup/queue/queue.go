// Package queue keeps the slow uploads of one target from delaying the quick ones. It does no I/O.
//
// No size predicts the duration of an upload, so each starts in the foreground. After Patience it moves to one of
// two slots in the background. One slot has no time limit. The other changes hands, so that an upload of minutes
// does not wait for those of days. An upload that gets no slot is stopped, and starts again when one is free.
package queue

import (
	"context"
	"maps"
	"sync"
	"time"
)

const (
	// Patience is the longest time for which an upload delays the next one.
	Patience = time.Minute
	// Share is the time after which an upload leaves the shared slot to a waiting one. restic records its
	// progress every ten minutes, so most of the uploaded data still counts.
	Share = 30 * time.Minute
	// maxTimeSlice limits the time for which an upload keeps the shared slot from a displaced one.
	maxTimeSlice = 24 * time.Hour
)

// Queue holds the uploads in the background. It is safe for concurrent use.
type Queue struct {
	shared, unlimited chan struct{}
	// An upload requests the shared slot by sending on wanted, or on wantedAgain if it has been displaced from that
	// slot before. The upload that has the slot hands it over by receiving.
	wanted, wantedAgain chan struct{}

	mu      sync.Mutex
	volumes map[string]<-chan struct{}
}

// New returns an empty queue.
func New() *Queue {
	return &Queue{
		shared: make(chan struct{}, 1), unlimited: make(chan struct{}, 1), wanted: make(chan struct{}), wantedAgain: make(chan struct{}),
		volumes: map[string]<-chan struct{}{},
	}
}

// Enter records that a volume's backup continues in the background, until the call of leave.
func (q *Queue) Enter(uuid string) (leave func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	left := make(chan struct{})
	q.volumes[uuid] = left
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.volumes, uuid)
		close(left)
	}
}

// Volumes returns a channel for each UUID in the background, which is closed when the volume leaves.
func (q *Queue) Volumes() map[string]<-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	return maps.Clone(q.volumes)
}

// Run returns the result of upload, which it may cancel and call again. It calls onSlow after Patience.
func (q *Queue) Run(ctx context.Context, upload func(context.Context) error, onSlow func()) error {
	a := start(ctx, upload)
	select {
	case <-a.ended:
		return a.err
	case <-time.After(Patience):
	}
	onSlow()
	slot := q.takeFree()
	if slot == nil {
		if a.stop() {
			return a.err
		}
		if slot = q.await(ctx, q.wanted); slot == nil {
			return context.Cause(ctx)
		}
		a = start(ctx, upload)
	}
	// The time slices grow, because each attempt reads a disk from its start.
	for timeSlice := 2 * Share; slot == q.shared; timeSlice = min(2*timeSlice, maxTimeSlice) {
		if q.runShared(a, timeSlice) {
			return a.err
		}
		if slot = q.await(ctx, q.wantedAgain); slot == nil {
			return context.Cause(ctx)
		}
		a = start(ctx, upload)
	}
	q.runUnlimited(a)
	return a.err
}

// takeFree returns the slot that it has taken, or nil.
func (q *Queue) takeFree() chan struct{} {
	for _, slot := range []chan struct{}{q.unlimited, q.shared} {
		select {
		case slot <- struct{}{}:
			return slot
		default:
		}
	}
	return nil
}

// await returns the slot that it has taken, or nil if ctx ends first. request is wanted or wantedAgain.
func (q *Queue) await(ctx context.Context, request chan<- struct{}) chan struct{} {
	select {
	case q.unlimited <- struct{}{}:
		return q.unlimited
	case q.shared <- struct{}{}:
		return q.shared
	case request <- struct{}{}:
		return q.shared
	case <-ctx.Done():
		return nil
	}
}

// runShared gives up the shared slot, and reports whether the upload is over. A displaced upload can take
// the slot only after timeSlice.
func (q *Queue) runShared(a *attempt, timeSlice time.Duration) (isOver bool) {
	var wanted, wantedAgain chan struct{}
	for shareEnd, sliceEnd := time.After(Share), time.After(timeSlice); ; {
		select {
		case <-a.ended:
			<-q.shared
			return true
		case q.unlimited <- struct{}{}:
			<-q.shared
			q.runUnlimited(a)
			return true
		case <-shareEnd:
			wanted = q.wanted
		case <-sliceEnd:
			wantedAgain = q.wantedAgain
		case <-wanted:
			return a.stop()
		case <-wantedAgain:
			return a.stop()
		}
	}
}

func (q *Queue) runUnlimited(a *attempt) {
	<-a.ended
	<-q.unlimited
}

// attempt is one call of an upload.
type attempt struct {
	cancel context.CancelFunc
	ended  chan struct{}
	err    error
	// isCancelled is true if stop was called before the call returned.
	isCancelled bool
}

func start(ctx context.Context, upload func(context.Context) error) *attempt {
	running, cancel := context.WithCancel(ctx)
	a := &attempt{cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(a.ended)
		defer cancel()
		a.err = upload(running)
		a.isCancelled = running.Err() != nil && ctx.Err() == nil
	}()
	return a
}

// stop cancels the call and waits for it. It reports whether the result is final, which is false if the call failed
// after this cancellation and must be repeated.
func (a *attempt) stop() bool {
	a.cancel()
	<-a.ended
	return a.err == nil || !a.isCancelled
}
