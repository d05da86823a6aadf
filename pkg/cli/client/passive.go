package client

import (
	"errors"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
)

// Passive is a controller for a command. It changes nothing when it is opened, so a command can use
// it while the daemon runs.
type Passive struct {
	*controller.Service
	Adopter *adopt.Adopter
	Finder  *orphan.Finder
}

// OpenPassive chroots into the host's root directory and returns a passive controller.
func OpenPassive(c config.Config, log logrus.FieldLogger) (*Passive, error) {
	if !c.HasPools() {
		return nil, api.NoPoolsError(c)
	}
	if err := hostroot.Enter(c.HostRoot); err != nil {
		return nil, err
	}
	if err := checkModule(); err != nil {
		return nil, err
	}
	volumes, err := assemble.CommandVolumes(c, nil, log, true)
	if err != nil {
		return nil, err
	}
	runner := run.New(log)
	return &Passive{
		Service: volumes,
		Adopter: assemble.Adopter(volumes, runner),
		Finder:  volumes.NewFinder(newNodeState(c, runner)),
	}, nil
}

// inDaemonOrHere calls inDaemon with the daemon's socket. If that reports that no daemon is running,
// it calls here with a passive controller, and waits for the operations that here has started.
func inDaemonOrHere[T any](c config.Config, log logrus.FieldLogger, inDaemon func(socket string) (T, error), here func(*Passive) (T, error)) (result T, err error) {
	socket, err := api.Socket(c)
	if err != nil {
		return result, err
	}
	if result, err = inDaemon(socket); !errors.Is(err, admin.ErrNotRunning) {
		return result, err
	}
	volumes, err := OpenPassive(c, log)
	if err != nil {
		return result, err
	}
	result, err = here(volumes)
	assemble.DrainOperations(log, volumes.Shutdown, assemble.DrainTimeout)
	return result, errors.Join(err, volumes.Close())
}
