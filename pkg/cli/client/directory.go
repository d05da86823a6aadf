package client

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/subscriber"
)

// QueryDirectories asks each configured directory for its pools and subscribers. Call it
// before hostroot.Enter.
func QueryDirectories(ctx context.Context, c config.Config) ([]directory.Answer, error) {
	source, _, err := assemble.Identity(c)
	if err != nil || source == nil {
		return nil, err
	}
	return subscriber.Query(ctx, subscriber.Options{Servers: c.DirectoryServers(), TLS: source.Client}), nil
}
