package zvoldev

import (
	"time"
)

// LinkDelay is the time within which udev normally links a new zvol.
const LinkDelay = time.Second

// idlePerSearch is the ratio between the pause after a search and the search's duration.
const idlePerSearch = 10

// Pace limits the searches of a caller that polls for a device. Between them, the caller uses OpenHinted.
// The zero value allows a search at once.
type Pace struct{ next time.Time }

// PaceAfter returns a Pace that allows the first search after a delay.
func PaceAfter(delay time.Duration) Pace { return Pace{time.Now().Add(delay)} }

// Do calls search if one is due.
func (p *Pace) Do(search func()) {
	began := time.Now()
	if began.Before(p.next) {
		return
	}
	search()
	p.next = time.Now().Add(idlePerSearch * time.Since(began))
}
