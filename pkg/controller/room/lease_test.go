package room

import (
	"testing"
	"time"
)

func TestCostlyPollsAreRarer(t *testing.T) {
	for poll, want := range map[time.Duration]time.Duration{
		time.Millisecond:      fastInterval,
		30 * time.Millisecond: 300 * time.Millisecond,
		5 * time.Second:       time.Second, // a poll that has waited for a sync of the pool
	} {
		if got := pauseAfter(poll, fastInterval); got != want {
			t.Errorf("the pause after a poll of %v is %v, want %v", poll, got, want)
		}
	}
}
