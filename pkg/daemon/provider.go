package daemon

import (
	"context"
	"fmt"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/base/version"
	"github.com/tarn-csi/tarn/pkg/config"
)

// RunProvider serves the keys in a file as a KMS v2 plugin until ctx is canceled.
func RunProvider(ctx context.Context, endpoint, keyFile string, log logrus.FieldLogger) error {
	socket, err := config.KMSSocketPath(endpoint)
	if err != nil {
		return err
	}
	// In a controller's pod, the sidecars have the same user and see all processes. They could read the keys through /proc.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("cannot hide the keys from other processes: %w", err)
	}
	server, err := provider.NewServer(keyFile, log)
	if err != nil {
		return err
	}
	listener, err := listen(socket)
	if err != nil {
		return err
	}
	log.WithFields(logrus.Fields{"endpoint": endpoint, "key_file": keyFile, "version": version.Version}).Info("serving")
	defer context.AfterFunc(ctx, func() { stopServer(server) })()
	return serveGRPC(server, listener)
}
