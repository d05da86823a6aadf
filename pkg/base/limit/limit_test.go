package limit

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	logtest "github.com/sirupsen/logrus/hooks/test"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/tarn-csi/tarn/test/bubble"
)

// client is a connection from the address 192.0.2.N.
type client struct {
	net.Conn
	n      byte
	closed bool
}

func (c *client) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, c.n)} }
func (c *client) Close() error         { c.closed = true; return nil }

// backlog is a listener that fails when it has no waiting client.
type backlog struct {
	net.Listener
	next *client
}

func (*backlog) Addr() net.Addr { return &net.TCPAddr{} }

func (b *backlog) Accept() (net.Conn, error) {
	c := b.next
	if b.next = nil; c == nil {
		return nil, net.ErrClosed
	}
	return c, nil
}

// In the steps, a letter connects from that address, "+" and "-" make the latest connection busy
// and idle, and "x" closes it. The result has a dot for each closed connection.
func TestConnections(t *testing.T) {
	for steps, want := range map[string]string{
		"aab":         "aab",
		"baaa":        "b.aa",
		"a+aa":        "a.a",
		"a+a+ab":      "aa.b",
		"a+a+-a":      "a.a",
		"a+a+xa":      "a.a",
		"ax-x+a+a+a":  ".aa.",
		"a+bcde":      "a.cde",
		"a+b+c+d+e":   "abcd.",
		"a+b+c+d+xe":  "abc.e",
		"aaaaaaab+cd": "......abcd",
	} {
		log, logs := logtest.NewNullLogger()
		var waiting backlog
		l := Connections{Total: 4, PerAddress: 2}.Listener(&waiting, log)
		var clients []*client
		var accepted []net.Conn
		for _, step := range []byte(steps) {
			switch step {
			case '+', '-':
				SetBusy(tls.Server(accepted[len(accepted)-1], nil), step == '+')
			case 'x':
				_ = accepted[len(accepted)-1].Close()
			default:
				waiting.next = &client{n: step}
				clients = append(clients, waiting.next)
				if c, err := l.Accept(); err == nil {
					accepted = append(accepted, c)
				}
			}
		}
		var got strings.Builder
		for _, c := range clients {
			got.WriteByte(map[bool]byte{false: c.n, true: '.'}[c.closed])
		}
		if got.String() != want || len(logs.Entries) > 1 {
			t.Errorf("%s: got %s and %d warnings, want %s", steps, &got, len(logs.Entries), want)
		}
		for _, c := range accepted {
			_ = c.Close()
		}
		if l := l.(*listener); l.total+len(l.open)+l.idle.Len() != 0 {
			t.Errorf("%s: the listener still counts connections: %+v", steps, l)
		}
	}
}

func TestSocketClosesASilentConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, server := bufconn.Listen(1<<10), grpc.NewServer(SocketOptions()...)
		go server.Serve(l)
		defer server.Stop()
		began := time.Now()
		c, dialErr := l.Dial()
		_, readErr := io.ReadAll(c)
		if err := errors.Join(dialErr, readErr); err != nil || time.Since(began) != socketHandshakeTimeout {
			t.Errorf("the connection ended after %s: %v", time.Since(began), err)
		}
	})
}
