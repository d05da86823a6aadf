package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/monitoring"
)

// httpDrainTimeout is how long shutdown waits for running HTTP requests.
const httpDrainTimeout = 2 * time.Second

// listenHTTP listens on address. It returns nil if address is empty.
func listenHTTP(address string, log logrus.FieldLogger) (net.Listener, error) {
	if address == "" {
		return nil, nil
	}
	l, err := net.Listen("tcp", address)
	if errors.Is(err, unix.EADDRINUSE) {
		return nil, fault.New(fault.Precondition, "another process listens on %s: stop it, or give another --http-address", address)
	}
	if err != nil {
		return nil, fmt.Errorf("--http-address: %w", err)
	}
	return monitoring.Connections.Listener(l, log), nil
}

// serveHTTP serves until ctx is canceled, then waits for running requests.
func serveHTTP(ctx context.Context, l net.Listener, server *http.Server) error {
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	// ctx is already canceled, so the shutdown needs its own timeout.
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), httpDrainTimeout)
	defer cancel()
	err := server.Shutdown(last)
	if errors.Is(err, context.DeadlineExceeded) {
		err = server.Close()
	}
	if ended := <-served; !errors.Is(ended, http.ErrServerClosed) {
		err = errors.Join(err, ended)
	}
	return err
}
