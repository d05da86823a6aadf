package server

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc/credentials"

	"github.com/tarn-csi/tarn/pkg/base/limit"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// recheckInterval is the time between two checks of a connected client's certificate.
const recheckInterval = time.Minute

// checkedTLS logs failed handshakes, which gRPC would hide. It also closes a connection whose
// certificate is no longer trusted, because a stream can last for months.
type checkedTLS struct {
	credentials.TransportCredentials
	// verify is the configuration's VerifyConnection. It can be nil.
	verify   func(tls.ConnectionState) error
	warnings *warnings
}

func (t checkedTLS) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	lingering := &lingeringConn{Conn: raw}
	conn, info, err := t.TransportCredentials.ServerHandshake(lingering)
	if err != nil {
		if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) { // A TCP health check ends with EOF.
			t.warn("the directory cannot complete a TLS handshake; if the error is about a certificate, give both sides certificates from the same CA", raw, err)
		}
		return nil, nil, err
	}
	limit.SetBusy(raw, true)
	ctx, closed := context.WithCancel(context.Background())
	lingering.closed = closed
	if secure, ok := info.(credentials.TLSInfo); ok && t.verify != nil {
		go t.recheck(ctx, raw, secure.State)
	}
	return conn, info, nil
}

// recheck verifies a connection regularly until ctx ends, and closes it after a failure.
func (t checkedTLS) recheck(ctx context.Context, raw net.Conn, state tls.ConnectionState) {
	for retry.Sleep(ctx, recheckInterval) {
		if err := t.verify(state); err != nil {
			t.warn("the directory closed a connection whose certificate is no longer trusted", raw, errors.Join(err, raw.Close()))
			return
		}
	}
}

func (t checkedTLS) warn(message string, raw net.Conn, err error) {
	t.warnings.print(message, logrus.Fields{"address": raw.RemoteAddr().String(), logrus.ErrorKey: err.Error()})
}

// lingeringConn stays open for a moment after a failed handshake. A TLS 1.3 client writes
// before it reads the server's alert. If the connection were already closed, the client would
// report a broken pipe instead of the alert.
type lingeringConn struct {
	net.Conn
	// closed is set by a successful handshake, and called by Close.
	closed func()
}

func (c *lingeringConn) Close() error {
	if c.closed != nil {
		c.closed()
		return c.Conn.Close()
	}
	err := c.SetReadDeadline(time.Now().Add(time.Second))
	if err == nil {
		_, err = io.Copy(io.Discard, c.Conn)
	}
	return errors.Join(err, c.Conn.Close())
}
