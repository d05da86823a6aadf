package peer

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/limit"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// connections leaves room for the streams of many pools.
var connections = limit.Connections{Total: 1024, PerAddress: 512}

// stopTimeout limits the wait for calls that have been canceled.
const stopTimeout = 10 * time.Second

// Server answers the calls of the configured hosts.
type Server struct {
	// Hosts lists the addresses from which calls may come.
	Hosts []netip.Addr
	// TLS must accept only the certificates of storage hosts.
	TLS *tls.Config
	Log logrus.FieldLogger

	mux http.ServeMux
	// calls counts the running handlers.
	calls atomic.Int32
	// rechecks maps each open connection to the context.CancelFunc of its recheck.
	rechecks sync.Map
}

// Serve answers calls until ctx ends, which cancels the running calls. It then waits briefly for them.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	server := &http.Server{
		Handler: &s.mux, TLSConfig: s.TLS, ReadHeaderTimeout: handshakeTimeout, IdleTimeout: handshakeTimeout, ConnState: s.trackState,
		BaseContext: func(net.Listener) context.Context { return ctx }, ErrorLog: log.New(debugLog{s.Log}, "", 0),
	}
	server.Protocols, server.HTTP2 = settings()
	defer context.AfterFunc(ctx, func() { _ = server.Close() })() // ServeTLS returns the errors of the listener
	if err := server.ServeTLS(connections.Listener(l, s.Log), "", ""); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	op.Every(wait, 10*time.Millisecond, func() bool { return s.calls.Load() > 0 })
	return nil
}

func (s *Server) trackState(c net.Conn, state http.ConnState) {
	secure, ok := c.(*tls.Conn)
	if !ok {
		return
	}
	limit.TrackHTTP(secure.NetConn(), state)
	switch state {
	case http.StateNew:
		ctx, cancel := context.WithCancel(context.Background())
		s.rechecks.Store(c, cancel)
		go s.recheck(ctx, secure)
	case http.StateClosed:
		if cancel, ok := s.rechecks.LoadAndDelete(c); ok {
			cancel.(context.CancelFunc)()
		}
	}
}

// recheck closes a connection once its certificate is no longer trusted.
func (s *Server) recheck(ctx context.Context, c *tls.Conn) {
	err := certs.Recheck(ctx, func() error {
		if state := c.ConnectionState(); state.HandshakeComplete && s.TLS.VerifyConnection != nil {
			return s.TLS.VerifyConnection(state)
		}
		return nil
	})
	if err != nil {
		s.Log.WithError(errors.Join(err, c.NetConn().Close())).WithField("address", c.RemoteAddr().String()).
			Warn("closed a connection for replication whose certificate is no longer trusted")
	}
}

// debugLog receives the errors of connections. Any machine can cause them, and the caller logs them too.
type debugLog struct{ logrus.FieldLogger }

func (l debugLog) Write(line []byte) (int, error) {
	l.WithField(logrus.ErrorKey, strings.TrimSpace(string(line))).Debug("a connection for replication failed")
	return len(line), nil
}

// Call is a call that has arrived.
type Call[Request any] struct {
	From    netip.Addr
	Request Request
	Data    io.Reader
}

// Handle registers the handler of the method. Its context ends when the caller disconnects.
func (m Method[Request, Result]) Handle(s *Server, handler func(context.Context, Call[Request]) (Result, error)) {
	s.mux.HandleFunc("POST /"+string(m), func(w http.ResponseWriter, r *http.Request) {
		s.calls.Add(1)
		defer s.calls.Add(-1)
		var answer response[Result]
		var err error
		call := Call[Request]{Data: r.Body}
		if call.From, err = s.read(r, &call.Request); err == nil {
			answer.Result, err = handler(r.Context(), call)
		}
		if err != nil {
			answer = response[Result]{Error: err.Error()}
		}
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			s.Log.WithError(err).WithField("method", m).Debug("cannot answer another host")
		}
	})
}

// read checks the caller's address, and decodes the request.
func (s *Server) read(r *http.Request, request any) (netip.Addr, error) {
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	from := remote.Addr().Unmap()
	if err != nil || !slices.Contains(s.Hosts, from) {
		return from, fmt.Errorf("it accepts no calls from %s: list both hosts with their addresses and a common pool in hosts", from)
	}
	wanted := r.Header.Get(digestHeader)
	var length int64
	if _, err := fmt.Sscan(wanted, &length); err != nil || length > maxMessageBytes {
		return from, fmt.Errorf("the request must state a length of at most %s", volume.Size(maxMessageBytes))
	}
	message, err := io.ReadAll(io.LimitReader(r.Body, length))
	if err != nil || digest(message) != wanted {
		return from, errors.Join(errors.New("the request is damaged or incomplete"), err)
	}
	return from, json.Unmarshal(message, request)
}
