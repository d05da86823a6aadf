// Package link is the connection between machines, such as a router and a storage host: gRPC over mutual TLS.
// It carries CSI calls, and Tarn's own calls as JSON.
package link

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/recovery"
	"github.com/sirupsen/logrus"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	"github.com/tarn-csi/tarn/pkg/auth/grpctls"
	"github.com/tarn-csi/tarn/pkg/base/limit"
)

const (
	// pingInterval is how long a connection can be silent before a ping, and how long the ping can take.
	pingInterval = 20 * time.Second
	maxStreams   = 512
	// answeredKey is a trailer that marks an error as the host's own.
	answeredKey = "tarn-answered"
)

var connections = limit.Connections{Total: 256, PerAddress: 64}

// Server is the host's end of the link.
type Server struct {
	*grpc.Server
	methods []grpc.MethodDesc
	log     logrus.FieldLogger
}

// NewServer returns a server. Only the CSI calls pass through the interceptors in options.
func NewServer(config *tls.Config, log logrus.FieldLogger, options ...grpc.ServerOption) *Server {
	rarely := &rate.Sometimes{First: 10, Interval: time.Minute}
	warn := func(message string, fields logrus.Fields) { rarely.Do(func() { log.WithFields(fields).Warn(message) }) }
	return &Server{log: log, Server: grpc.NewServer(append([]grpc.ServerOption{
		grpc.Creds(grpctls.Server("the listener for routers", config, warn)),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingInterval, Timeout: pingInterval}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.ConnectionTimeout(limit.HandshakeTimeout),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.ChainUnaryInterceptor(markAnswer),
	}, options...)...)}
}

// Serve answers routers until the server is stopped. Register all services and methods first.
func (s *Server) Serve(listener net.Listener) error {
	s.RegisterService(&grpc.ServiceDesc{ServiceName: hostService, Methods: s.methods}, nil)
	if err := s.Server.Serve(connections.Listener(listener, s.log)); !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

// markAnswer converts a panic to an error, and marks each error. It must not mark a success, because
// gRPC can still fail to deliver the response.
func markAnswer(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	response, err := recovery.UnaryServerInterceptor()(ctx, request, info, handler)
	if err != nil {
		return nil, cmp.Or(grpc.SetTrailer(ctx, metadata.Pairs(answeredKey, "true")), err)
	}
	return response, nil
}
