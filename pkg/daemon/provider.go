package daemon

import (
	"context"

	"github.com/sirupsen/logrus"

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
