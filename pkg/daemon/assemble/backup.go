package assemble

import (
	"os"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/identity"
	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
)

// Backups builds the backup service for the result of OpenBackupTargets. volumes is nil outside the daemon.
func Backups(c config.Config, targets BackupTargets, volumes *controller.Service, runner *run.Runner, log logrus.FieldLogger) (*backup.Service, error) {
	cfg := backup.Config{Now: time.Now, Log: log, Doubts: targets.setup.Doubts, Identities: map[string]identity.Source{}}
	for _, t := range c.Backup.Targets {
		remember := secrets.Seen{StateDir: c.StateDir, Target: t.Name, Address: t.Repository}.Store
		if volumes == nil { // only the daemon writes to its directory
			remember = func(_, _ string) error { return nil }
		}
		cfg.Identities[t.Name] = identity.Source{Actual: targets.repositories[t.Name].ID, Restored: targets.secrets[t.Name].RestoredID, Remember: remember}
		cfg.Targets = append(cfg.Targets, &target.Target{
			Name: t.Name, Repository: targets.repositories[t.Name], AppendOnly: t.AppendOnly, Installation: t.Installation,
			UsesSegments: t.Disks == config.DisksAsSegments,
		})
	}
	if volumes == nil || len(cfg.Targets) == 0 {
		return backup.New(cfg), nil
	}
	client, err := zfs.New(runner, c.OperationTimeout)
	if err != nil {
		return nil, err
	}
	if cfg.HostName, err = os.Hostname(); err != nil {
		return nil, err
	}
	client.UseModule()
	cfg.Volumes, cfg.Driver, cfg.ZFS, cfg.ReleaseDevice = volumes, c.DriverName, client, blockdev.NewZvols(runner).ReleaseDevice
	for _, k := range c.KMS {
		cfg.KMS = append(cfg.KMS, k.Name)
	}
	return backup.New(cfg), nil
}
