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
// The event completes the phrase "waiting for".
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

// Stop returns an error that ends Retry or Wait at once. It returns nil if err is nil.
func Stop(err error) error {
	if err == nil {
		return nil
	}
	return stopError{err}
}

type stopError struct{ error }

func (e stopError) Unwrap() error { return e.error }

// Poller polls with its own limit or interval. The zero value uses the defaults.
type Poller struct {
	limit, interval time.Duration
}

// Within returns a Poller that gives up after limit.
func Within(limit time.Duration) Poller { return Poller{limit: limit} }

// Every returns a Poller with a fixed pause, for attempts that are expensive.
// The default pause is an eighth of the time waited, between a millisecond and a second.
func (p Poller) Every(interval time.Duration) Poller {
	p.interval = interval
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
	for start := time.Now(); ; {
		err := try()
		if err == nil {
			return nil
		}
		if errors.As(err, new(stopError)) {
			return fmt.Errorf("cannot wait for %s: %w", event, err)
		}
		select {
		case <-time.After(cmp.Or(p.interval, min(max(time.Since(start)/8, time.Millisecond), time.Second))):
		case <-ctx.Done():
			return fmt.Errorf("%w after waiting %v for %s: %w", ctx.Err(), time.Since(start).Round(time.Millisecond), event, err)
		}
	}
}
