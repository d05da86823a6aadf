package sanityv0

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/test/poll"
)

// dial connects to an endpoint. The audit and the resource tracker observe every call.
func (s *suite) dial(endpoint string) (*grpc.ClientConn, error) {
	if strings.HasPrefix(endpoint, "/") {
		endpoint = "unix://" + endpoint
	}
	conn, err := grpc.NewClient(endpoint,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithUnaryInterceptor(s.intercept),
		grpc.WithConnectParams(grpc.ConnectParams{
			// Reconnect quickly to a plugin that was restarted in a pause.
			Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 5 * time.Second,
		}))
	if err == nil {
		s.conns = append(s.conns, conn)
	}
	return conn, err
}

// onceKey marks calls that must not be retried on ABORTED.
type onceKey struct{}

func once(ctx context.Context) context.Context { return context.WithValue(ctx, onceKey{}, true) }

// intercept applies a timeout to each call and records it. Like an orchestrator, it retries
// on ABORTED, because the plugin may be running a background operation.
func (s *suite) intercept(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	in, out := req.(proto.Message), reply.(proto.Message)
	asIs := ctx.Value(onceKey{}) != nil
	return poll.Within(s.o.RetryFor).Wait(ctx, method, func() error {
		began := time.Now()
		err := func() error {
			ctx, cancel := context.WithTimeout(ctx, s.o.Timeout)
			defer cancel()
			return invoke(ctx, method, req, reply, cc, opts...)
		}()
		s.audit.observe(method, out, err)
		s.tracker.observe(in, out, err)
		if err == nil && s.o.Succeeded != nil {
			s.o.Succeeded(req)
		}
		if s.o.Log != nil {
			s.o.Log("%s %s (%.3fs)", method, describe(err), time.Since(began).Seconds())
		}
		if status.Code(err) == codes.Aborted && !asIs {
			return err
		}
		return poll.Stop(err)
	})
}
