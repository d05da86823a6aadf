package assemble

import (
	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/localaccess"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/datapath/local/fence"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Fence returns the part of local access that the controller and the node service share.
func Fence(c config.Config, runner *run.Runner, log logrus.FieldLogger) fence.Fence {
	return fence.Fence{Grants: grant.Store{Dir: c.GrantDir()}, Runner: runner, Log: log}
}

func newLocal(c config.Config, zvols *zvol.Opener, runner *run.Runner, log logrus.FieldLogger) *localaccess.Local {
	machine := localaccess.Linux{Fence: Fence(c, runner, log), Zvols: zvols}
	return &localaccess.Local{IsOnlyWay: c.LocalOnly, Grants: machine.Grants, Machine: machine, CanDisableSnapdir: zfs.CanDisableSnapdir}
}
