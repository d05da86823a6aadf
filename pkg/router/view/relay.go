package view

import (
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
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

// Unreported wraps the source of a host's own events. The result has no pools while a router reports them.
func (r *Relay) Unreported(last func() report.Reconcile) func() report.Reconcile {
	return func() report.Reconcile {
		result := last()
		if at := r.lastPoll.Load(); at != nil && time.Since(*at) < relayTimeout {
			result.Pools, result.Lost = nil, nil
		}
		return result
	}
}
