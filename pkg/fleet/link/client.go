package link

import (
	"context"
	"crypto/tls"
	"net/url"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/auth/grpctls"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

const (
	connectTimeout   = 5 * time.Second
	maxResponseBytes = 32 << 20
)

// Dial returns the router's end of the link to HOST:PORT. It connects on first use. A call fails with the
// host's status, or with fault.Unavailable if the host has not answered.
func Dial(address string, config *tls.Config, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	requireAnswer := func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		var trailer metadata.MD
		err := invoke(ctx, method, request, reply, conn, append(options, grpc.Trailer(&trailer))...)
		if err == nil || len(trailer.Get(answeredKey)) > 0 {
			return err
		}
		// gRPC gives some of its own failures a final code, such as INTERNAL, although the call may have run.
		return fault.New(fault.Unavailable, "there is no answer from the host at %s: %s", address, explain(err))
	}
	return grpc.NewClient("passthrough:///"+url.PathEscape(address), append([]grpc.DialOption{
		grpc.WithTransportCredentials(grpctls.Client(config)),
		grpc.WithNoProxy(),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, MaxDelay: time.Second},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: pingInterval}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)),
		grpc.WithUnaryInterceptor(requireAnswer),
	}, options...)...)
}

// explain adds the likely remedy to a failure. gRPC does not preserve the types of transport errors.
func explain(err error) string {
	switch cause := status.Convert(err).Message(); {
	case strings.Contains(cause, "remote error: tls:"):
		return cause + ": check the clocks and `tarn machines list`, and move a router away from a name that was ever removed"
	case strings.Contains(cause, "while dialing"):
		return cause + ": open this port for the routers in the host's firewall"
	case status.Code(err) == codes.Unimplemented:
		return cause + ": upgrade Tarn on the host"
	default:
		return cause
	}
}
