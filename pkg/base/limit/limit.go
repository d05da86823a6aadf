// Package limit keeps the clients of a listener from exhausting the daemon or locking out other
// clients. It does not authenticate them.
//
// A connection is idle until its server calls [SetBusy]. At a limit, a new connection replaces
// the oldest idle one. Connections that never complete a handshake therefore block nobody.
package limit

import (
	"container/list"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
)

// HandshakeTimeout is how long a TCP client may take to complete its handshake or first request.
const HandshakeTimeout = 5 * time.Second

// warningInterval is the shortest time between two warnings of one listener.
const warningInterval = time.Minute

// Connections holds the limits of a listener.
type Connections struct {
	// Total limits all open connections, and PerAddress limits those from one IP address.
	Total, PerAddress int
}

type listener struct {
	net.Listener
	max Connections
	log logrus.FieldLogger

	mu sync.Mutex
	// open holds the connections of each address, oldest first, and total counts them.
	open  map[netip.Addr][]*conn
	total int
	// idle holds each idle *conn, ordered by the time at which it became idle.
	idle   list.List
	warned time.Time
}

type conn struct {
	net.Conn
	listener *listener
	address  netip.Addr
	// These fields are guarded by listener.mu. idle is nil while the connection is busy.
	idle    *list.Element
	removed bool
}

// Listener returns a listener that enforces the limits. If all connections that count towards
// an exceeded limit are busy, it closes the new connection.
func (c Connections) Listener(l net.Listener, log logrus.FieldLogger) net.Listener {
	return &listener{Listener: l, max: c, log: log, open: map[netip.Addr][]*conn{}}
}

// AddressOf returns the IP address of a client. All clients without one share the zero address.
func AddressOf(a net.Addr) netip.Addr {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &conn{Conn: raw, listener: l, address: AddressOf(raw.RemoteAddr())}
		surplus := l.add(c)
		if surplus != nil {
			_ = surplus.Conn.Close() // the only error is that the connection is already closed
		}
		if surplus != c {
			return c, nil
		}
	}
}

// add counts a new connection. If that exceeds a limit, add returns the connection to close.
func (l *listener) add(c *conn) (surplus *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[c.address], c.idle = append(l.open[c.address], c), l.idle.PushBack(c)
	l.total++
	switch own := l.open[c.address]; {
	case len(own) > l.max.PerAddress:
		surplus = own[slices.IndexFunc(own, func(c *conn) bool { return c.idle != nil })]
	case l.total > l.max.Total:
		surplus = l.idle.Front().Value.(*conn)
	default:
		return nil
	}
	l.remove(surplus)
	if time.Since(l.warned) >= warningInterval {
		l.warned = time.Now()
		l.log.WithFields(logrus.Fields{"listener": l.Addr().String(), "client": c.address.String(), "limit": l.max.Total, "limitPerAddress": l.max.PerAddress}).
			Warn("too many connections; closing some")
	}
	return surplus
}

// remove stops counting a connection. The caller must hold l.mu.
func (l *listener) remove(c *conn) {
	if c.removed {
		return
	}
	l.setIdle(c, false)
	c.removed = true
	l.total--
	l.open[c.address] = slices.DeleteFunc(l.open[c.address], func(other *conn) bool { return other == c })
	if len(l.open[c.address]) == 0 {
		delete(l.open, c.address)
	}
}

func (l *listener) setIdle(c *conn, idle bool) {
	switch {
	case idle && c.idle == nil && !c.removed:
		c.idle = l.idle.PushBack(c)
	case !idle && c.idle != nil:
		l.idle.Remove(c.idle)
		c.idle = nil
	}
}

func (c *conn) Close() error {
	c.listener.mu.Lock()
	c.listener.remove(c)
	c.listener.mu.Unlock()
	return c.Conn.Close()
}

// SetBusy sets whether a connection is protected from being replaced. The connection may be
// wrapped in TLS. SetBusy ignores the connections of other listeners.
func SetBusy(c net.Conn, busy bool) {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	if c, ok := c.(*conn); ok {
		c.listener.mu.Lock()
		defer c.listener.mu.Unlock()
		c.listener.setIdle(c, !busy)
	}
}

// TrackHTTP is a value for http.Server.ConnState. It keeps a connection busy from the end of a
// request's header to the end of the response.
func TrackHTTP(c net.Conn, state http.ConnState) { SetBusy(c, state == http.StateActive) }
