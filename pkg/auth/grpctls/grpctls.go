// Package grpctls adapts a TLS configuration to gRPC servers and clients whose connections last long.
package grpctls

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/limit"
)

// Server returns credentials that pass failed handshakes to warn, because gRPC would hide them. They also
// close a connection whose certificate is no longer trusted. name is the subject of the messages.
func Server(name string, config *tls.Config, warn func(message string, fields logrus.Fields)) credentials.TransportCredentials {
	return checkedTLS{credentials.NewTLS(config), config.VerifyConnection, name, warn}
}

type checkedTLS struct {
	credentials.TransportCredentials
	// verify is the configuration's VerifyConnection. It can be nil.
	verify func(tls.ConnectionState) error
	name   string
	log    func(string, logrus.Fields)
}

func (t checkedTLS) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	lingering := &lingeringConn{Conn: raw}
	conn, info, err := t.TransportCredentials.ServerHandshake(lingering)
	if err != nil {
		if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) { // A TCP health check ends with EOF.
			t.warn("cannot complete a TLS handshake; if errors about a certificate continue, let that machine join", raw, err)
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
	if err := certs.Recheck(ctx, func() error { return t.verify(state) }); err != nil {
		t.warn("closed a connection whose certificate is no longer trusted", raw, errors.Join(err, raw.Close()))
	}
}

func (t checkedTLS) warn(message string, raw net.Conn, err error) {
	t.log(t.name+" "+message, logrus.Fields{"address": raw.RemoteAddr().String(), logrus.ErrorKey: err.Error()})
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

// Caller returns the machine that makes a call. The result is empty without TLS.
func Caller(ctx context.Context) (s certs.Subject) {
	if p, ok := peer.FromContext(ctx); ok {
		if secure, ok := p.AuthInfo.(credentials.TLSInfo); ok && len(secure.State.PeerCertificates) > 0 {
			s, _ = certs.SubjectOf(secure.State.PeerCertificates[0])
		}
	}
	return s
}
