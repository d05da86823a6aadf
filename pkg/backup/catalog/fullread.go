package catalog

import (
	"cmp"
	"time"
)

// LastFullRead returns when a backup has last read all of the volume, or the zero time without an undamaged backup.
// Before version 0.6.0, only segments recorded that, so the time of the oldest backup stands in.
func (s Series) LastFullRead() time.Time {
	switch last := s.Undamaged().Newest(); {
	case last.Time.IsZero():
		return time.Time{}
	case last.HasSegments():
		return last.Segments.FullRead
	default:
		return cmp.Or(last.FullRead, s[0].Time)
	}
}

// IsFullReadDue reports whether the next backup must read all of the volume, even if ZFS reports no change. That limits
// how long a change can stay out of the backups if neither the bookmark nor the pool's history shows it.
func (s Series) IsFullReadDue(now time.Time) bool {
	return now.Sub(s.LastFullRead()).Abs() >= auditInterval
}
