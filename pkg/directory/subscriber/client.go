// Package subscriber subscribes to and queries the directory servers of storage hosts.
package subscriber

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/auth/grpctls"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/wire"
)

const (
	// answerTimeout limits the wait for the first answer of a server.
	answerTimeout    = 5 * time.Second
	maxResponseBytes = 32 << 20
)

// Options describes the servers and the client. Query uses only Servers and TLS, and Ended also Log.
type Options struct {
	// Servers lists the directories as host:port.
	Servers []string
	// TLS returns the configuration for a server. Nil means no TLS.
	TLS func(server string) *tls.Config
	// Node is the name under which the servers list this subscriber.
	Node string
	// Names limits the subscription to these results of Key.Name. Nil means all reports.
	Names []string
	Log   logrus.FieldLogger

	// dial replaces the network in tests.
	dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Query asks every server once for its reports and subscribers. The answers
// have the order of the servers.
func Query(ctx context.Context, o Options) []directory.Answer {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	answers := make([]directory.Answer, len(o.Servers))
	var group sync.WaitGroup
	for i, server := range o.Servers {
		group.Go(func() {
			answers[i].Err = o.connect(server, func(conn *grpc.ClientConn) error {
				var data wrapperspb.BytesValue
				if err := conn.Invoke(ctx, "/"+wire.StatusService+"/"+wire.StatusMethod, &emptypb.Empty{}, &data); err != nil {
					return err
				}
				return json.Unmarshal(data.GetValue(), &answers[i])
			})
			answers[i].Server = server
		})
	}
	group.Wait()
	return answers
}

// connect opens a new connection to a server, passes it to use, and closes it. A new connection
// resolves the server's name again, and avoids gRPC's long backoff between reconnects.
func (o Options) connect(server string, use func(*grpc.ClientConn) error) error {
	security := insecure.NewCredentials()
	if o.TLS != nil {
		security = grpctls.Client(o.TLS(server))
	}
	if o.dial == nil {
		o.dial = (&net.Dialer{Timeout: wire.SilenceLimit}).DialContext
	}
	conn, err := grpc.NewClient("passthrough:///"+url.PathEscape(server),
		grpc.WithTransportCredentials(security),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			raw, err := o.dial(ctx, "tcp", address)
			if err != nil {
				return nil, err
			}
			return watchedConn{raw}, nil
		}))
	if err != nil {
		return explain(server, err)
	}
	if err := use(conn); err != nil {
		return errors.Join(explain(server, err), conn.Close())
	}
	return conn.Close()
}

// explain adds the server's address and the likely remedy to an error. It has to match the
// error's text, because gRPC does not preserve the types of transport errors.
func explain(server string, err error) error {
	cause := status.Convert(err).Message()
	switch code := status.Code(err); {
	case strings.Contains(cause, "remote error: tls:"):
		cause += ": give both sides valid certificates from the same CA"
	case strings.Contains(cause, "certificate"): // Package certs has named the remedy.
	case code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Unimplemented:
		cause += ": check that Tarn runs there and has joined, and read its log"
	}
	return fmt.Errorf("cannot read the directory at %s: %s", server, cause)
}

// watchedConn is a connection whose reads fail when the server stops sending pings. gRPC's own
// client pings are at least 10 seconds apart, which is too slow to detect a dead host.
type watchedConn struct{ net.Conn }

func (c watchedConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(wire.SilenceLimit)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	if os.IsTimeout(err) {
		// Close the connection now. Otherwise gRPC would wait while it tries to shut down the
		// connection to the dead host gracefully.
		err = errors.Join(fmt.Errorf("the host has been silent for %s", wire.SilenceLimit), c.Close())
	}
	return n, err
}
