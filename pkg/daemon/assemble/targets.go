package assemble

import (
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
)

// BackupTargets gives access to the configured targets.
type BackupTargets struct {
	// The maps are keyed by the names of the targets.
	repositories map[string]*restic.Repository
	secrets      map[string]*secrets.Source
	setup        check.Backup
}

// OpenBackupTargets returns a function that builds the repository of each target. Call it
// before hostroot.Enter, because restic and the secrets can be in the container. If either is
// missing, only the commands of a repository fail.
func OpenBackupTargets(c config.Config) func(*run.Runner) BackupTargets {
	program, setup, configs := restic.Find(c.Backup.Restic), check.OpenBackup(c), map[string]restic.Config{}
	sources := map[string]*secrets.Source{}
	for _, t := range c.Backup.Targets {
		source := secrets.Open(t.Secrets)
		sources[t.Name] = source
		configs[t.Name] = restic.Config{
			Program: program, Repository: t.Repository, Options: t.Options, BytesPerSecond: t.BandwidthBytes, Timeout: t.Timeout, Uptime: restic.Uptime,
			CacheDir: filepath.Join(c.StateDir, "restic", t.Name), WorkDir: filepath.Join(c.RunDir, "restic", t.Name),
			Secrets: func() (restic.Secrets, error) {
				v, err := source.Read()
				return restic.Secrets{Env: v.Env, CA: v.CA}, err
			},
		}
	}
	return func(runner *run.Runner) BackupTargets {
		repositories := map[string]*restic.Repository{}
		for name, target := range configs {
			target.Runner = runner
			repositories[name] = restic.New(target)
		}
		return BackupTargets{repositories, sources, setup}
	}
}
