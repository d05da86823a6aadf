package op

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestRunIsStuckOnlyWhileAStepHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pause = time.Hour + time.Second
		h := NewHeartbeat("the loop", time.Minute)
		steps := make(chan time.Time)
		go h.Run(t.Context(), 10*time.Second, func() time.Duration {
			steps <- time.Now()
			return pause
		})
		first := <-steps
		time.Sleep(time.Hour)
		if err := h.Stuck(); err != nil {
			t.Errorf("during the pause: %v", err)
		}
		time.Sleep(2 * time.Minute)
		if h.Stuck() == nil {
			t.Error("the hanging step is not reported")
		}
		if got := (<-steps).Sub(first); got != pause {
			t.Errorf("the pause took %s", got)
		}
	})
}

func TestEveryEndsWithTheStepOrTheContext(t *testing.T) {
	for limit, want := range map[int]int{2: 2, 100: 4} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 35*time.Second)
			defer cancel()
			steps := 0
			Every(ctx, 10*time.Second, func() bool { steps++; return steps < limit })
			if steps != want {
				t.Errorf("got %d steps, want %d", steps, want)
			}
		})
	}
}
