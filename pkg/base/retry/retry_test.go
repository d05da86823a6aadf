package retry

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPausesGrowUntilTheContextEnds(t *testing.T) {
	for factor, want := range map[float64][]float64{0: {0, 4, 12, 22, 32}, 1.5: {0, 4, 10, 19, 29}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 35*time.Second)
			defer cancel()
			backoff := Backoff{First: 4 * time.Second, Max: 10 * time.Second, Factor: factor}
			start := time.Now()
			var got []float64
			for range backoff.Attempts(ctx) {
				got = append(got, time.Since(start).Seconds())
			}
			if !slices.Equal(got, want) || time.Since(start) != 35*time.Second {
				t.Errorf("factor %v: attempts at %v, want %v; ended after %s", factor, got, want, time.Since(start))
			}
		})
	}
}

func TestAnEndedContextAllowsOneAttempt(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	got := slices.Collect(Backoff{First: time.Hour, Max: time.Hour}.Attempts(ctx))
	if !slices.Equal(got, []time.Duration{time.Hour}) {
		t.Errorf("got pauses %v", got)
	}
}

func TestLeavingTheLoopSkipsThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backoff := Backoff{First: time.Second, Max: time.Hour}
		start := time.Now()
		for pause := range backoff.Attempts(t.Context()) {
			if pause > time.Second {
				break
			}
		}
		if got := time.Since(start); got != time.Second {
			t.Errorf("the loop took %s", got)
		}
	})
}
