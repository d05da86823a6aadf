package trim

import (
	"crypto/sha256"
	"encoding/binary"
	"time"
)

// schedule decides when each disk is due. A disk has a fixed slot within the interval, which derives
// from its serial. That spreads the disks of all nodes, and a restart changes nothing.
type schedule struct {
	interval time.Duration
	due      map[string]time.Time // by serial
}

// pollInterval returns how often to look for disks that are due: every 15 minutes for a day.
func (s *schedule) pollInterval() time.Duration { return max(s.interval/96, time.Second) }

// nextSlot returns the disk's first slot after a time.
func (s *schedule) nextSlot(serial string, after time.Time) time.Time {
	sum := sha256.Sum256([]byte(serial))
	offset := time.Duration(binary.BigEndian.Uint64(sum[:]) % uint64(s.interval))
	return after.Add(-offset).Truncate(s.interval).Add(s.interval + offset)
}

// takeDue returns the serials that are due, and moves each to its next slot. It forgets the disks
// that are not among the staged ones.
func (s *schedule) takeDue(staged []string, now time.Time) []string {
	var list []string
	next := map[string]time.Time{}
	for _, serial := range staged {
		due, known := s.due[serial]
		switch {
		case !known || due.Sub(now) > 2*s.interval: // the second means that the clock was set back
			// Do not trim a new disk at once, because its workload is starting.
			due = s.nextSlot(serial, now.Add(s.interval/24))
		case !now.Before(due):
			list, due = append(list, serial), s.nextSlot(serial, now)
		}
		next[serial] = due
	}
	s.due = next
	return list
}
