package client

import (
	"github.com/sirupsen/logrus"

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
