package op

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// Run calls the step function in a loop until ctx ends. The first call is immediate, and
// each call returns how long to pause before the next.
//
// Run calls Beat after each step, and once per beatInterval during a pause. A long pause
// therefore does not make the loop look stuck.
func (h *Heartbeat) Run(ctx context.Context, beatInterval time.Duration, step func() (pause time.Duration)) {
	var remaining time.Duration
	for {
		if remaining <= 0 {
			remaining = step()
		}
		h.Beat()
		if !retry.Sleep(ctx, min(remaining, beatInterval)) {
			return
		}
		remaining -= beatInterval
	}
}

// Every calls the step function immediately and then once per interval. It stops when ctx
// ends or the function returns false.
func Every(ctx context.Context, interval time.Duration, step func() bool) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for step() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
