package source

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
)

// slowSearch returns a call whose work takes a given time and then returns err.
func slowSearch(t *testing.T, duration time.Duration, runs *atomic.Int32, err error) func() error {
	ts := &tasks{background: t.Context(), patience: DefaultPatience, byKey: map[string]*task{}, keepsLate: true}
	t.Cleanup(ts.wait)
	return func() error {
		_, result := ts.do(t.Context(), "key", "waiting", func(context.Context, func(string)) ([]reassign.Candidate, error) {
			runs.Add(1)
			time.Sleep(duration)
			return nil, err
		})
		return result
	}
}

func TestSlowPoolsAnswerInOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int32
		first, second := slowSearch(t, time.Minute, &runs, nil), slowSearch(t, 7*time.Minute, &runs, nil)
		for calls := 1; errors.Join(first(), second()) != nil; calls++ {
			if calls == 3 {
				t.Fatalf("the claim still waits after %d searches", runs.Load())
			}
			time.Sleep(5 * time.Minute)
		}
		if time.Sleep(resultLifetime); first() == nil {
			t.Error("an old result is still in use")
		}
	})
}

func TestPromptResultsAndErrorsAreUsedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var prompt, failed atomic.Int32
		first, second := slowSearch(t, time.Second, &prompt, nil), slowSearch(t, 30*time.Second, &failed, errors.New("refused"))
		got := fmt.Sprint(first(), first(), second(), second(), second())
		if got != "<nil> <nil> waiting refused waiting" || prompt.Load() != 2 {
			t.Errorf("got %s after %d prompt searches", got, prompt.Load())
		}
	})
}
