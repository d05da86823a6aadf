package assemble

import (
	"path/filepath"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/lio"
	"github.com/tarn-csi/tarn/pkg/datapath/export/localonly"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nvmet"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// newExporters returns the exporters of the enabled protocols.
func newExporters(c config.Config, zvols *zvol.Opener, runner *run.Runner, log logrus.FieldLogger, passive bool) (map[string]export.Exporter, error) {
	naming, err := c.Naming()
	if err != nil {
		return nil, err
	}
	exporters := map[string]export.Exporter{}
	if c.LocalOnly {
		for _, protocol := range c.Protocols {
			exporters[protocol] = localonly.Exporter{}
		}
		return exporters, nil
	}
	if c.Serves(volume.NFS) {
		exporters[volume.NFS] = nfsd.New(runner, nfsd.HostPaths, naming.BaseIQN(), log)
	}
	if c.Serves(volume.ISCSI) {
		exporters[volume.ISCSI] = lio.New(lio.Config{
			FS: configfs.NewHost(configfs.Root), Naming: naming, LockPath: filepath.Join(lock.Dir(c.RunDir), configfs.LockName),
			Log: log, Runner: runner, Passive: passive, Zvols: zvols, SourceAt: zvol.SourceAt,
		})
	}
	if c.Serves(volume.NVMe) {
		names, err := naming.NQN()
		if err != nil {
			return nil, err
		}
		exporters[volume.NVMe] = nvmet.New(nvmet.Config{
			Kernel: nvmet.HostKernel(names), Naming: names, RunDir: lock.Dir(c.RunDir), WithoutAuthentication: !c.AuthenticatesNVMe(),
			Log: log, Runner: runner, Passive: passive, Zvols: zvols,
		})
	}
	return exporters, nil
}

func newOpener(client *zfs.Client, log logrus.FieldLogger) *zvol.Opener {
	zvols := zvol.NewOpener(log)
	zvols.Recreate = client.RecreateDevice
	zvols.CheckVolmode = client.CheckVolmode
	return zvols
}
