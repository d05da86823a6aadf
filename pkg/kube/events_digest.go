package kube

import (
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
)

const (
	// maxDigestVolumes limits the volumes in a digest. With a few hosts, the rate limit of events is lower.
	maxDigestVolumes = 50
	// recoveryTime is how long a resolved problem remains in a digest, so that its recovery is reported.
	recoveryTime = 10 * time.Minute
)

// Digest reduces the results of a host to the findings from which a router sends events. The zero value is
// ready for concurrent use.
type Digest struct {
	mu sync.Mutex
	// lastAbnormal has the time at which each returned finding was last not healthy, by key.
	lastAbnormal map[string]time.Time
}

// Findings returns the current and the recently resolved problems.
func (d *Digest) Findings(results status.Results, now time.Time) (list []Finding) {
	d.mu.Lock()
	defer d.mu.Unlock()
	kept, volumes := map[string]time.Time{}, 0
	for _, f := range Findings(results) {
		last, isKnown := d.lastAbnormal[f.Key]
		if f.Unknown && isKnown || !f.Unknown && f.Reason != "" {
			last = now
		}
		if now.Sub(last) > recoveryTime {
			continue
		}
		if !f.isHostWide() {
			if volumes++; volumes > maxDigestVolumes {
				continue
			}
			f.Volume = &report.Entry{ID: f.Volume.ID, Owner: f.Volume.Owner, Ephemeral: f.Volume.Ephemeral}
		}
		f.Message = sanitizeMessage(f.Message)
		list, kept[f.Key] = append(list, f), last
	}
	d.lastAbnormal = kept
	return list
}
