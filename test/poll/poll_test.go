package poll

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

var errBusy = errors.New("busy")

func TestWaitEnds(t *testing.T) {
	for name, c := range map[string]struct {
		poller         Poller
		deadline, took time.Duration
		result, want   error
	}{
		"on success":             {},
		"on Stop":                {result: Stop(errBusy), want: errBusy},
		"on Stop without error":  {result: Stop(nil)},
		"at the default limit":   {result: errBusy, want: errBusy, took: DefaultLimit},
		"at a later deadline":    {deadline: time.Hour, result: errBusy, want: context.DeadlineExceeded, took: time.Hour},
		"at its own limit":       {poller: Within(time.Second), deadline: time.Hour, result: errBusy, want: errBusy, took: time.Second},
		"at an earlier deadline": {poller: Within(time.Hour), deadline: time.Second, result: errBusy, want: errBusy, took: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, start := t.Context(), time.Now()
				if c.deadline != 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, c.deadline)
					defer cancel()
				}
				err := c.poller.Wait(ctx, "the disk", func() error { return c.result })
				if took := time.Since(start); !errors.Is(err, c.want) || took != c.took {
					t.Errorf("got %v after %v, want %v after %v", err, took, c.want, c.took)
				}
			})
		})
	}
}

func TestPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, attempts := time.Now(), 0
		ok := func() bool { attempts++; return time.Since(start) >= time.Minute }
		Until(t, "a minute", ok)
		if took := time.Since(start); attempts > 150 || took > time.Minute+time.Second {
			t.Errorf("growing pauses: %d attempts in %v", attempts, took)
		}
		start, attempts = time.Now(), 0
		Within(time.Hour).Every(20*time.Second).Until(t, "a minute", ok)
		if attempts != 4 {
			t.Errorf("fixed pauses: %d attempts, want 4", attempts)
		}
	})
}

func TestDoneEndsOnTrueOrAnError(t *testing.T) {
	for _, want := range []error{nil, errBusy} {
		attempts := 0
		err := Wait(t.Context(), "the disk", Done(func() (bool, error) {
			if attempts++; attempts == 2 {
				return want == nil, want
			}
			return attempts > 2, nil
		}))
		if !errors.Is(err, want) || attempts != 2 {
			t.Errorf("got %v after %d attempts, want %v after 2", err, attempts, want)
		}
	}
}

type recorder struct{ failure string }

func (*recorder) Helper() {}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestFailureNamesTheEventAndTheLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recorder
		Retry(&r, "the disk", func() error { return errBusy })
		if want := `context deadline exceeded after waiting 2m0s for "the disk": busy`; r.failure != want {
			t.Errorf("got %q, want %q", r.failure, want)
		}
	})
}
