package attach

import (
	"context"
	"net/netip"
)

// Follower directs the connections of one protocol to the current host of each pool.
type Follower interface {
	// Follow sets the addresses of a pool, in order of preference. An empty list means that no
	// host serves the pool, so its volumes must wait. The caller serialises the calls, and calls
	// Follow before it attaches the first Target of the pool.
	Follow(pool string, addresses []netip.AddrPort) error
}

// Prober is a Follower that can test a pool's addresses before it directs a new connection there.
type Prober interface {
	Follower
	// SetUnconfirmed turns these tests on or off. A pool is unconfirmed if its host has stopped
	// reporting it, and may therefore be dead.
	SetUnconfirmed(pool string, unconfirmed bool)
}

// Severer is an Attacher that can disconnect a disk that is in use.
type Severer interface {
	// Sever ends the sessions with a target. All waiting and later I/O fails. The sessions of a later publication
	// continue. Sever is idempotent, and can run beside any other call for the target.
	Sever(ctx context.Context, t Target) error
}
