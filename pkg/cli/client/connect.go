package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/config"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
)

// ConnectWhenReady waits until the daemon reports that it is ready, and returns a connection
// to its CSI socket. If ctx ends first, the error contains the reason why the last probe
// failed.
func ConnectWhenReady(ctx context.Context, c config.Config) (*grpc.ClientConn, error) {
	socket, err := c.DaemonSocket()
	if err != nil {
		return nil, err
	}
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	var last error
	for range (retry.Backoff{First: 20 * time.Millisecond, Max: 500 * time.Millisecond}).Attempts(ctx) {
		_, err := csiv0.NewIdentityClient(conn).Probe(ctx, &csiv0.ProbeRequest{})
		if err == nil {
			return conn, nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		conn.ResetConnectBackoff()
	}
	return nil, errors.Join(fmt.Errorf("the daemon is not ready: %s", status.Convert(last).Message()), conn.Close())
}
