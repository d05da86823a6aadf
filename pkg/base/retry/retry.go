// Package retry repeats an attempt with growing pauses until a context ends.
package retry

import (
	"context"
	"iter"
	"time"
)

// Backoff describes the pauses between attempts.
type Backoff struct {
	// First is the first pause, and Max is the longest.
	First, Max time.Duration
	// Factor multiplies the pause after each attempt. Zero means 2.
	Factor float64
}

// Attempts returns an iterator for a retry loop. The iterator pauses between iterations and
// stops when ctx ends. The first iteration starts immediately, even if ctx has already
// ended. Each yielded value is the length of the next pause.
func (b Backoff) Attempts(ctx context.Context) iter.Seq[time.Duration] {
	if b.Factor == 0 {
		b.Factor = 2
	}
	return func(yield func(time.Duration) bool) {
		pause := b.First
		for yield(pause) && Sleep(ctx, pause) {
			pause = min(time.Duration(float64(pause)*b.Factor), b.Max)
		}
	}
}

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
