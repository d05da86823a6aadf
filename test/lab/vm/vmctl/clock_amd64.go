package main

import (
	"fmt"
	"time"
)

// ticks reads the time stamp counter (TSC), which an emulated CPU shares with the host.
func ticks() uint64

// clockArgument returns the kernel argument that sets the TSC frequency. On a busy host, the
// kernel's own calibration against emulated timers can be off by a factor of five.
func clockArgument() string {
	start, first := bothClocks()
	time.Sleep(50 * time.Millisecond)
	end, second := bothClocks()
	return fmt.Sprintf(" tsc=reliable tsc_early_khz=%d", (second-first)*uint64(time.Millisecond)/uint64(end.Sub(start)))
}

// bothClocks reads the wall clock and the TSC together. It uses the fastest of several
// attempts.
func bothClocks() (at time.Time, count uint64) {
	best := uint64(1 << 63)
	for range 50 {
		before := ticks()
		now := time.Now()
		after := ticks()
		if after-before < best {
			best, at, count = after-before, now, before+(after-before)/2
		}
	}
	return at, count
}
