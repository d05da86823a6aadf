package trash

import (
	"cmp"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// maxOverdue is how long after its expiry a volume may first be seen without raising doubts about
// the clock. It covers a restart of the daemon or the host.
const maxOverdue = time.Hour

// claimGrace is how long a claimed volume outlasts the first check that finds it expired. Its claim cannot hold it
// while the daemon or the pool is down, and csi-provisioner retries only every five minutes.
const claimGrace = 15 * time.Minute

// instant is a reading of two clocks. Nobody can set the second one.
type instant struct {
	wall   time.Time
	uptime time.Duration
}

var processStart = time.Now()

func currentInstant() instant { return instant{time.Now().Round(0), time.Since(processStart)} }

// expiryClock decides when the volumes in a trash expire. The host's clock can jump or be wrong
// from the start, so a volume expires only when this process has also run for its remaining time.
type expiryClock struct {
	// due holds the uptime before which a volume does not expire.
	due map[expiryKey]time.Duration
	// graceEnds holds the uptime at which the claimGrace of an expired volume ends.
	graceEnds map[expiryKey]time.Duration
}

type expiryKey struct {
	dataset string
	until   int64
}

// check returns the expired entries of a complete list. It also returns the entries that it sees
// for the first time and keeps although their expiry has passed.
func (c *expiryClock) check(list []trashed, now instant) (expired, postponed []trashed) {
	due, graceEnds := map[expiryKey]time.Duration{}, map[expiryKey]time.Duration{}
	for _, e := range list {
		if e.Expires.IsZero() {
			continue
		}
		key := expiryKey{e.Dataset, e.Expires.Unix()}
		at, seen := c.due[key]
		if !seen {
			at = now.uptime + remainingTime(e, now.wall)
		}
		due[key] = at
		isPastExpiry, hasRunItsTime := now.wall.After(e.Expires), now.uptime >= at
		if !isPastExpiry {
			continue
		}
		if !hasRunItsTime {
			if !seen {
				postponed = append(postponed, e)
			}
			continue
		}
		if e.isClaimed {
			graceEnds[key] = cmp.Or(c.graceEnds[key], now.uptime+claimGrace)
			if isInGrace := now.uptime < graceEnds[key]; isInGrace {
				continue
			}
		}
		expired = append(expired, e)
	}
	c.due, c.graceEnds = due, graceEnds
	return expired, postponed
}

// remainingTime returns how long to keep a volume that is first seen at the given time. A long
// downtime looks like a clock that is far ahead, so a long overdue volume gets its whole period again.
func remainingTime(e trashed, wall time.Time) time.Duration {
	left := e.Expires.Sub(wall)
	if e.Deleted.IsZero() { // an administrator wrote the mark
		return min(left, volume.MaxKeepDeleted)
	}
	period := min(e.Expires.Sub(e.Deleted).Abs(), volume.MaxKeepDeleted)
	if left < -maxOverdue {
		return period
	}
	return min(left, period)
}
