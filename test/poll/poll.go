// Package poll waits for a condition in tests and test programs.
//
// A limit only ends a hang. It does not assert that the code is fast: use testing/synctest for that.
package poll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// DefaultLimit is long enough for a machine under heavy load.
const DefaultLimit = 2 * time.Minute

// T is the part of testing.TB that reports a failure.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Until polls until ok returns true, and fails the test after DefaultLimit.
func Until(t T, event string, ok func() bool) {
	t.Helper()
	Poller{}.Until(t, event, ok)
}

// Retry polls until try returns nil, and fails the test with the last error after DefaultLimit.
func Retry(t T, event string, try func() error) {
	t.Helper()
	Poller{}.Retry(t, event, try)
}

// Wait polls until try returns nil or ctx is done. Its error wraps the last error of try.
// DefaultLimit applies only if ctx has no deadline.
func Wait(ctx context.Context, event string, try func() error) error {
	return Poller{}.Wait(ctx, event, try)
}

// ErrNotYet is the result of an attempt that has no error of its own.
var ErrNotYet = errors.New("the condition does not hold")

// Stop returns an error that ends Retry or Wait at once, with err as the result. It returns nil if err is nil.
func Stop(err error) error {
	if err == nil {
		return nil
	}
	return stopError{err}
}

// Done adapts a check to Retry and Wait. The wait ends when the check returns true or an error.
func Done(check func() (bool, error)) func() error {
	return func() error {
		done, err := check()
		if done || err != nil {
			return Stop(err)
		}
		return ErrNotYet
	}
}

type stopError struct{ error }

// Poller polls with its own limit or pauses. The zero value uses the defaults.
type Poller struct {
	limit, minPause, maxPause time.Duration
}

// Within returns a Poller that gives up after limit.
func Within(limit time.Duration) Poller { return Poller{limit: limit} }

// Every returns a Poller with a fixed pause, for an expensive attempt or a brief condition.
func (p Poller) Every(pause time.Duration) Poller { return p.Between(pause, pause) }

// Between returns a Poller with other bounds for the pause, which is an eighth of the time waited.
// The default bounds are a millisecond and a second.
func (p Poller) Between(minPause, maxPause time.Duration) Poller {
	p.minPause, p.maxPause = minPause, maxPause
	return p
}

// Until polls until ok returns true, and fails the test at the limit.
func (p Poller) Until(t T, event string, ok func() bool) {
	t.Helper()
	p.Retry(t, event, func() error {
		if ok() {
			return nil
		}
		return ErrNotYet
	})
}

// Retry polls until try returns nil, and fails the test with the last error at the limit.
func (p Poller) Retry(t T, event string, try func() error) {
	t.Helper()
	// The context of the test is already done in a cleanup function.
	if err := p.Wait(context.Background(), event, try); err != nil {
		t.Fatalf("%v", err)
	}
}

// Wait polls until try returns nil, ctx is done or the limit passes.
// It calls try at least once, in the caller's goroutine, and does not interrupt it.
func (p Poller) Wait(ctx context.Context, event string, try func() error) error {
	if _, bounded := ctx.Deadline(); !bounded || p.limit != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cmp.Or(p.limit, DefaultLimit))
		defer cancel()
	}
	minPause, maxPause := cmp.Or(p.minPause, time.Millisecond), cmp.Or(p.maxPause, time.Second)
	for start := time.Now(); ; {
		err := try()
		if err == nil {
			return nil
		}
		if stop, ok := errors.AsType[stopError](err); ok {
			return stop.error
		}
		select {
		case <-time.After(min(max(time.Since(start)/8, minPause), maxPause)):
		case <-ctx.Done():
			return fmt.Errorf("%w after waiting %v for %q: %w", ctx.Err(), time.Since(start).Round(time.Millisecond), event, err)
		}
	}
}
