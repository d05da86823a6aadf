package server

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/auth/grpctls"
	"github.com/tarn-csi/tarn/pkg/base/limit"
	"github.com/tarn-csi/tarn/pkg/directory/wire"
)

// These limits keep clients from using too much memory or flooding the log.
const (
	maxStreams              = 10000
	maxStreamsPerAddress    = 64
	maxStreamsPerConnection = 16
	maxHeaderBytes          = 16 << 10
	maxRequestBytes         = 256 << 10
	maxNodeBytes            = 128 << 10
	// windowBytes limits the unread requests of a stream. gRPC would let it grow to 16 MiB.
	windowBytes          = 64 << 10
	maxWarningsPerMinute = 10
	sendTimeout          = 30 * time.Second
)

// connections leaves room for commands and for the answer to a stream beyond the limits.
var connections = limit.Connections{Total: maxStreams + 256, PerAddress: maxStreamsPerAddress + 16}

// Serve answers clients until ctx ends, and then closes the listener and returns
// nil. With a nil config, Serve does not use TLS.
func (s *Server) Serve(ctx context.Context, listener net.Listener, config *tls.Config) error {
	options := []grpc.ServerOption{
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: wire.PingInterval, Timeout: wire.SilenceLimit}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.ConnectionTimeout(limit.HandshakeTimeout),
		grpc.StaticStreamWindowSize(windowBytes),
		grpc.StaticConnWindowSize(windowBytes),
		grpc.MaxConcurrentStreams(maxStreamsPerConnection),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.MaxRecvMsgSize(maxRequestBytes),
		grpc.WaitForHandlers(true),
	}
	if config != nil {
		options = append(options, grpc.Creds(grpctls.Server("the directory", config, s.warnings.print)))
	}
	server := grpc.NewServer(options...)
	for _, version := range []string{"v2", "v3"} {
		server.RegisterService(&grpc.ServiceDesc{
			ServiceName: "envoy.service.discovery." + version + ".AggregatedDiscoveryService",
			Streams: []grpc.StreamDesc{
				{StreamName: "StreamAggregatedResources", Handler: s.handler(version+" state-of-the-world", serveWorld), ServerStreams: true, ClientStreams: true},
				{StreamName: "DeltaAggregatedResources", Handler: s.handler(version+" delta", serveDelta), ServerStreams: true, ClientStreams: true},
			},
		}, nil)
	}
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: wire.StatusService,
		Methods: []grpc.MethodDesc{
			{MethodName: wire.StatusMethod, Handler: s.statusHandler()},
			{MethodName: wire.RosterMethod, Handler: s.rosterHandler()},
			{MethodName: wire.EndedMethod, Handler: s.endedHandler()},
		},
	}, nil)

	defer server.Stop()
	defer context.AfterFunc(ctx, server.Stop)()
	if err := server.Serve(connections.Listener(listener, s.warnings.log)); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		return fmt.Errorf("cannot serve the directory on %s: %w", listener.Addr(), err)
	}
	return nil
}

// handler returns a stream handler that runs serve in a new session.
func (s *Server) handler(protocol string, serve func(context.Context, *session) error) grpc.StreamHandler {
	return func(_ any, stream grpc.ServerStream) error {
		session := newSession(s, stream, protocol)
		err := s.run(session, serve)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if code := status.Code(err); code == codes.InvalidArgument || code == codes.ResourceExhausted || code == codes.Internal {
			session.warn("the directory closed a stream", status.Convert(err).Message())
		}
		return err
	}
}

// run registers a session, serves it, and returns the reason why the session ended.
func (s *Server) run(session *session, serve func(context.Context, *session) error) error {
	if err := s.register(session); err != nil {
		return err
	}
	defer s.unregister(session)
	ctx := session.Context()
	select {
	case <-s.ready:
	case <-ctx.Done():
		return ctx.Err()
	}
	// gRPC interrupts a blocked send only when the handler returns. Run serve in a goroutine, so
	// that the handler can return while serve is blocked.
	go func() { session.end(serve(context.WithoutCancel(ctx), session)) }()
	return <-session.ended
}

func (s *Server) register(session *session) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.streams[session.client] >= maxStreamsPerAddress:
		return status.Errorf(codes.ResourceExhausted, "cannot subscribe: the directory already has %d streams from this address: close unused clients, and do not use NAT", maxStreamsPerAddress)
	case len(s.sessions) >= maxStreams:
		return status.Errorf(codes.ResourceExhausted, "cannot subscribe: the directory already has %d streams: close unused clients", maxStreams)
	}
	s.sessions[session] = struct{}{}
	s.streams[session.client]++
	return nil
}

func (s *Server) unregister(session *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sessions, session)
	if s.streams[session.client]--; s.streams[session.client] == 0 {
		delete(s.streams, session.client)
	}
}

func (s *Server) statusHandler() grpc.MethodHandler {
	return func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		if err := decode(&emptypb.Empty{}); err != nil {
			return nil, err
		}
		select {
		case <-s.ready:
		default:
			return nil, status.Error(codes.FailedPrecondition, "the host has not read its pools yet: try again")
		}
		answer := s.answer(allPools)
		answer.KnowsPublicationIDs = true
		if s.Fitness != nil {
			answer.Fitness = s.Fitness()
		}
		if s.VisibleZpools != nil {
			answer.VisibleZpools = s.VisibleZpools()
		}
		data, err := json.Marshal(answer)
		return wrapperspb.Bytes(data), err
	}
}

func (s *Server) rosterHandler() grpc.MethodHandler {
	return func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		if s.Roster == nil {
			return nil, status.Error(codes.FailedPrecondition, "the host has not joined")
		}
		data, err := json.Marshal(s.Roster())
		return wrapperspb.Bytes(data), errors.Join(err, decode(&emptypb.Empty{}))
	}
}

// warnings logs errors that clients cause. Failing clients keep retrying, so messages beyond
// maxWarningsPerMinute are logged at debug level.
type warnings struct {
	log logrus.FieldLogger

	mu    sync.Mutex
	since time.Time
	count int
}

func (w *warnings) print(message string, fields logrus.Fields) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.since) > time.Minute {
		w.since, w.count = time.Now(), 0
	}
	level := logrus.WarnLevel
	if w.count++; w.count > maxWarningsPerMinute {
		level = logrus.DebugLevel
	}
	w.log.WithFields(fields).Log(level, message)
}
