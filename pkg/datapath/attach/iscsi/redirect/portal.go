package redirect

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// await returns the portal for a login, or the zero value if the pool has none within the hold time.
func (s *Server) await(ctx context.Context, pool string, local netip.Addr) netip.AddrPort {
	hold, cancel := context.WithTimeout(ctx, s.hold)
	defer cancel()
	for {
		s.mu.Lock()
		portals, unconfirmed, untilChange := portalsAt(local, s.portals[pool]), s.unconfirmed[pool], s.untilChange
		s.mu.Unlock()
		if len(portals) > 0 && !unconfirmed {
			return choose(ctx, portals)
		}
		// After a redirect to a dead host, iscsid waits up to its login timeout and then five more seconds.
		// A login that waits here continues as soon as another host has the pool.
		if portal := firstOpen(untilChange, portals); portal.IsValid() {
			return portal
		}
		select {
		case <-untilChange.Done():
		case <-hold.Done():
			return netip.AddrPort{}
		}
	}
}

// choose returns the first portal that accepts a connection, because a redirect can name only
// one portal. The last portal is not probed, because a target logs each probe as a failed login.
func choose(ctx context.Context, portals []netip.AddrPort) netip.AddrPort {
	last := len(portals) - 1
	if portal := firstOpen(ctx, portals[:last]); portal.IsValid() {
		return portal
	}
	return portals[last]
}

// firstOpen returns the zero value unless a portal accepts a connection within probeTimeout.
func firstOpen(ctx context.Context, portals []netip.AddrPort) netip.AddrPort {
	for _, portal := range portals {
		dialer := net.Dialer{Timeout: probeTimeout / time.Duration(len(portals))}
		if conn, err := dialer.DialContext(ctx, "tcp", portal.String()); err == nil {
			_ = conn.Close() // nothing was sent
			return portal
		}
	}
	return netip.AddrPort{}
}
