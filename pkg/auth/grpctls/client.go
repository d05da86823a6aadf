package grpctls

import (
	"context"
	"crypto/tls"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
)

// Client returns credentials that close a connection whose server is no longer trusted, such as a removed host.
// The calls on that connection fail with the reason.
func Client(config *tls.Config) credentials.TransportCredentials {
	return checkedClient{credentials.NewTLS(config), config.VerifyConnection}
}

type checkedClient struct {
	credentials.TransportCredentials
	// verify is the configuration's VerifyConnection. It can be nil.
	verify func(tls.ConnectionState) error
}

func (t checkedClient) Clone() credentials.TransportCredentials {
	return checkedClient{t.TransportCredentials.Clone(), t.verify}
}

func (t checkedClient) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := t.TransportCredentials.ClientHandshake(ctx, authority, raw)
	secure, isTLS := info.(credentials.TLSInfo)
	if err != nil || !isTLS || t.verify == nil {
		return conn, info, err
	}
	open, closed := context.WithCancel(context.WithoutCancel(ctx)) // ctx ends after the handshake
	checked := &checkedConn{Conn: conn, closed: closed, refusal: make(chan error, 1)}
	go func() {
		if err := certs.Recheck(open, func() error { return t.verify(secure.State) }); err != nil {
			checked.refusal <- err
			_ = raw.Close() // Read reports the refusal; closing conn could wait for the server
		}
	}()
	return checked, info, nil
}

// checkedConn ends the checks when it is closed.
type checkedConn struct {
	net.Conn
	closed  func()
	refusal chan error
}

func (c *checkedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		select {
		case refusal := <-c.refusal:
			err = refusal
		default:
		}
	}
	return n, err
}

func (c *checkedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}
