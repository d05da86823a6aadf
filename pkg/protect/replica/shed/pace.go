package shed

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/room"
)

// These are the longest pauses between two listings of a pool that lacks its headroom, or even its floor. Deleted
// files add to the space that snapshots hold, but do not change the free space.
const (
	lowPause      = 15 * time.Minute
	criticalPause = time.Minute
)

// Pace limits the costly listings of a pool that stays nearly full. The zero value is ready for use.
type Pace struct {
	listed time.Time
	last   room.Pressure
}

// IsDue reports whether a new listing could have another result than the one that Note has recorded.
func (p Pace) IsDue(now room.Pressure) bool {
	pause := lowPause
	if now.IsCritical() {
		pause = criticalPause
	}
	hasShrunk := now.FreeBytes < p.last.FreeBytes*3/4
	hasBecomeCritical := now.IsCritical() && !p.last.IsCritical()
	hasBecomeEarly := now.EarlyBytes > 0 && p.last.EarlyBytes == 0
	hasNewLevel := hasBecomeCritical || hasBecomeEarly
	return time.Since(p.listed) >= pause || hasShrunk || hasNewLevel
}

// Note records a listing that has freed nothing.
func (p *Pace) Note(now room.Pressure) { p.listed, p.last = time.Now(), now }
