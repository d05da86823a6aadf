package op

import (
	"fmt"
	"sync/atomic"
	"time"
)

// Heartbeat detects a background loop that has stopped making progress.
type Heartbeat struct {
	name    string
	limit   time.Duration
	created time.Time
	last    atomic.Int64 // monotonic time from creation to the last beat
}

// NewHeartbeat returns a heartbeat for the named loop. The loop is considered stuck if it
// does not call Beat within the given limit, starting now. The limit must therefore be
// longer than the slowest step of the loop.
func NewHeartbeat(name string, limit time.Duration) *Heartbeat {
	return &Heartbeat{name: name, limit: limit, created: time.Now()}
}

// Beat records that the loop has made progress.
func (h *Heartbeat) Beat() { h.last.Store(int64(time.Since(h.created))) }

// Stuck returns an error if the last beat is older than the limit.
func (h *Heartbeat) Stuck() error {
	silent := time.Since(h.created) - time.Duration(h.last.Load())
	if silent <= h.limit {
		return nil
	}
	return fmt.Errorf("%s has made no progress for %s (limit %s)", h.name, silent.Round(time.Second), h.limit)
}
