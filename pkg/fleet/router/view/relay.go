package view

import (
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/status"
)

// relayTimeout is how long after the leading router's last poll a host sends its own events again.
const relayTimeout = 3 * pollInterval

// Relay records whether a router sends the events of this host. The zero value is ready for concurrent use.
type Relay struct {
	lastPoll atomic.Pointer[time.Time]
}

func (r *Relay) renew() {
	now := time.Now()
	r.lastPoll.Store(&now)
}

// Unreported returns the results for a host's own events. While a router sends the others, these are only
// the results about the keys, which the host's pod manages.
func (r *Relay) Unreported(h status.Host) status.Results {
	if at := r.lastPoll.Load(); at != nil && time.Since(*at) < relayTimeout {
		return h.Keys.Examine()
	}
	return h.Examine(time.Now())
}
