package joining

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/protect/replica/peer"
)

// A removed host gets no further roster, so only its clients can end their connections.

func TestARouterLeavesARemovedHost(t *testing.T) {
	simulate(t, func(s *site) {
		r := s.router(oneHost)
		a := r.add(s.host("a"))
		conn, err := link.Dial(a.address+":9802", r.tls.Client(a.address), s.network()...)
		s.must(err)
		defer conn.Close()
		call := func() error { return errorOf(machines.Deliver.Call(s.Context(), conn, machines.Delivery{})) }
		s.must(call())
		r.remove("a")
		s.pass(time.Minute + time.Second)
		s.has(call(), "a was removed")
	})
}

// tcpListener gives its connections the address of a caller.
type tcpListener struct {
	*bufconn.Listener
	from net.Addr
}

type tcpConn struct {
	net.Conn
	from net.Addr
}

func (c tcpConn) RemoteAddr() net.Addr { return c.from }

func (l tcpListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return tcpConn{conn, l.from}, err
}

func TestReplicationLeavesARemovedHost(t *testing.T) {
	const stream peer.Method[int, int] = "stream"
	simulate(t, func(s *site) {
		r := s.router(twoHosts)
		a, b := r.add(s.host("a")), r.add(s.host("b"))
		from := netip.MustParseAddr(a.address)
		server := &peer.Server{TLS: b.tls.HostServer(), Hosts: []netip.Addr{from}, Log: quiet.Logger()}
		stream.Handle(server, func(ctx context.Context, _ peer.Call[int]) (int, error) { <-ctx.Done(); return 0, nil })
		l, served, called := bufconn.Listen(1<<20), make(chan error, 1), make(chan error, 1)
		ctx, cancel := context.WithCancel(s.Context())
		go func() { served <- server.Serve(ctx, tcpListener{l, &net.TCPAddr{IP: from.AsSlice()}}) }()
		defer func() { cancel(); s.must(<-served) }()
		go func() {
			dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return l.DialContext(ctx) }
			called <- errorOf(stream.Call(ctx, peer.Client{Address: b.address + ":9803", TLS: a.tls.Client(b.address), Dial: dial}, 0, nil))
		}()
		s.pass(5 * time.Minute)
		s.equal("calls that ended before the removal", len(called), 0)
		r.remove("b")
		s.pass(time.Minute + time.Second)
		s.equal("calls that ended", len(called), 1)
		s.has(<-called, "b was removed")
	})
}
