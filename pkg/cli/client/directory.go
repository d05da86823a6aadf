package client

import (
	"context"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/subscriber"
)

// QueryDirectories asks each configured directory for its pools and subscribers. Call it
// before hostroot.Enter, because the certificates are mounted in the container.
func QueryDirectories(ctx context.Context, c config.Config, log logrus.FieldLogger) ([]directory.Answer, error) {
	files, err := assemble.Certs(c, log)
	if err != nil || files == nil {
		return nil, err
	}
	defer files.Close() //nolint:errcheck // nothing was written
	return subscriber.Query(ctx, subscriber.Options{Servers: c.DirectoryServers(), TLS: files.Client}), nil
}
