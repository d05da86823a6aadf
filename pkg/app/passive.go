package app

import (
	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
)

// OpenPassive chroots into the host's root directory and returns a passive controller. A
// passive controller changes nothing when it is opened, so commands can use it while the
// daemon runs.
func OpenPassive(c config.Config, log logrus.FieldLogger) (*controller.Service, error) {
	if c.Mode == config.Node {
		return nil, nodeModeError()
	}
	if err := EnterHostRoot(c.HostRoot); err != nil {
		return nil, err
	}
	return commandVolumes(c, nil, log, true)
}

func nodeModeError() error {
	return fault.New(fault.Invalid, "this command is not available in node mode: run this command on the storage host")
}
