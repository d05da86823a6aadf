package daemon

import (
	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/ephemeral"
	"github.com/tarn-csi/tarn/pkg/node"
)

// newEphemeral returns the service for ephemeral volumes and a cleanup function. The service
// is created even if the feature is disabled, because existing volumes must still be
// deleted.
//
// volumes is nil if the controller runs in a separate process. In that case the service calls
// the controller over its socket, because only one process is allowed to write to a pool.
func newEphemeral(c config.Config, n *node.Service, volumes *controller.Service, log logrus.FieldLogger) (*ephemeral.Service, func() error, error) {
	cfg := ephemeral.Config{
		Pool: c.Ephemeral.Pool, Protocols: c.Protocols,
		DefaultBytes: c.Ephemeral.DefaultBytes, MaxBytes: c.Ephemeral.MaxBytes, MaxVolumes: c.Ephemeral.MaxVolumes,
		Controller: volumes, Node: n, Dir: assemble.EphemeralDir(c), Log: log,
	}
	closeClient := func() error { return nil }
	if volumes == nil {
		socket, err := config.SocketPath(c.ControllerEndpoint)
		if err != nil {
			return nil, nil, err
		}
		remote, err := csi.NewClient(socket)
		if err != nil {
			return nil, nil, err
		}
		cfg.Controller, closeClient = remote, remote.Close
	}
	s, err := ephemeral.New(cfg)
	return s, closeClient, err
}
