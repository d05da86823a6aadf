package main

import (
	"context"
	"testing"
	"time"
)

func TestCPUTimeIncludesChildrenAndSystemTime(t *testing.T) {
	const stat = "42 (a) b c) S 1 42 42 0 -1 4194560 900 800 7 6 1 20 300 4000 20 0 9 0 1234 5678"
	if got, err := parseCPUTime(stat); err != nil || got != 43210*time.Millisecond {
		t.Errorf("got %v: %v", got, err)
	}
	for _, bad := range []string{"", "42 (a) S 1", "42 (a) S 1 42 42 0 -1 4 9 8 7 6 x 2 3 4 20"} {
		if _, err := parseCPUTime(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestCPURowsHoldMeans(t *testing.T) {
	times := []time.Duration{time.Second, time.Second, 7 * time.Second}
	ours := func(context.Context) (took time.Duration, err error) {
		took, times = times[0], times[1:]
		return took, nil
	}
	r, err := compareCPU(t.Context(), "idle", 1, 3, ours, func(context.Context) (time.Duration, error) { return 2 * time.Second, nil })
	if err != nil || r.P50 != 3000 || r.BareP50 != 2000 || r.Ratio != 1.5 {
		t.Errorf("got %+v: %v", r, err)
	}
}
