package trim

import (
	"fmt"
	"testing"
	"time"
)

const day = 24 * time.Hour

var start = time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC)

// runFor polls a schedule, and returns the times at which each disk was due.
func runFor(s *schedule, serials []string, from time.Time, length time.Duration) map[string][]time.Time {
	times := map[string][]time.Time{}
	for now := from; now.Sub(from) <= length; now = now.Add(s.pollInterval()) {
		for _, serial := range s.takeDue(serials, now) {
			times[serial] = append(times[serial], now)
		}
	}
	return times
}

func TestDisksAreSpreadAndDueOncePerInterval(t *testing.T) {
	var serials []string
	for i := range 480 {
		serials = append(serials, fmt.Sprintf("%032x", i))
	}
	times, byHour := runFor(&schedule{interval: day}, serials, start, 2*day+time.Hour), map[int]int{}
	for _, serial := range serials {
		due := times[serial]
		if len(due) != 2 || due[1].Sub(due[0]) != day || due[0].Sub(start) < time.Hour {
			t.Fatalf("%s is due at %v", serial, due)
		}
		byHour[due[0].Hour()]++
	}
	for hour := range 24 {
		if n := byHour[hour]; n < 5 || n > 40 {
			t.Errorf("%d disks are due in hour %d, want about 20", n, hour)
		}
	}
}

func TestRestartKeepsTheSlot(t *testing.T) {
	before := runFor(&schedule{interval: day}, []string{"a"}, start, 2*day)["a"][0]
	after := runFor(&schedule{interval: day}, []string{"a"}, before.Add(5*time.Hour), day)["a"]
	if len(after) != 1 || after[0].Sub(before) != day {
		t.Errorf("due at %v, and after a restart at %v", before, after)
	}
}

func TestClockJumpsNeitherStopNorRepeatTrims(t *testing.T) {
	for _, jump := range []time.Duration{-365 * day, 365 * day} {
		s := &schedule{interval: day}
		s.takeDue([]string{"a"}, start)
		if due := runFor(s, []string{"a"}, start.Add(jump), day+time.Hour)["a"]; len(due) < 1 || len(due) > 3 {
			t.Errorf("after a jump of %v, the disk is due at %v", jump, due)
		}
	}
}

func TestUnstagedDisksAreForgotten(t *testing.T) {
	s := &schedule{interval: day}
	s.takeDue([]string{"a"}, start)
	s.takeDue(nil, start)
	if due := s.takeDue([]string{"a"}, start.Add(2*day)); len(due) > 0 {
		t.Errorf("%v is due as soon as it is staged again", due)
	}
}
