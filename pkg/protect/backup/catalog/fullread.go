package catalog

import (
	"cmp"
	"hash/crc32"
	"slices"
	"time"
)

// LastFullRead returns when a backup has last read all of the volume, or the zero time without an undamaged backup.
func (s Series) LastFullRead() time.Time {
	switch last := s.Undamaged().Newest(); {
	case last.Time.IsZero():
		return time.Time{}
	case last.HasSegments():
		return last.Segments.FullRead
	default:
		return cmp.Or(last.FullRead, s.assumedFullRead())
	}
}

// assumedFullRead stands in for the time that versions before 0.6.0 recorded only for segments. The UUID selects a time
// within the last interval, so that an upgrade does not read all volumes in one night. No time precedes the oldest backup.
func (s Series) assumedFullRead() time.Time {
	last := s.Newest()
	age := time.Duration(crc32.ChecksumIEEE([]byte(last.UUID))) * time.Second % auditInterval
	return slices.MaxFunc([]time.Time{s[0].Time, last.Time.Add(-age)}, time.Time.Compare)
}

// IsFullReadDue reports whether the next backup must read all of the volume, even if ZFS reports no change. That limits
// how long a change can stay out of the backups if neither the bookmark nor the pool's history shows it.
func (s Series) IsFullReadDue(now time.Time) bool {
	return now.Sub(s.LastFullRead()).Abs() >= auditInterval
}
