package check

import (
	"context"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/backup/restic"
	"github.com/tarn-csi/tarn/pkg/backup/secrets"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
)

// Backup checks restic and the secrets of the backup targets. It contacts no target.
type Backup struct {
	targets []config.BackupTarget
	sources []*secrets.Source
	program *restic.Program
}

// OpenBackup must run before the chroot into the host, because the files can be in the container.
func OpenBackup(c config.Backup) Backup {
	b := Backup{targets: c.Targets, program: restic.Find(c.Restic)}
	for _, t := range c.Targets {
		b.sources = append(b.sources, secrets.Open(t.Secrets))
	}
	return b
}

// AddBackup includes the findings of b in those of Run.
func (c *Checker) AddBackup(b Backup, runner *run.Runner) {
	c.added = append(c.added, probe{"backup", func(ctx context.Context, add func(...Finding)) { add(b.findings(ctx, runner)...) }})
}

// Obstacle returns the first reason why this host cannot make backups, or "".
func (b Backup) Obstacle(ctx context.Context, runner *run.Runner) string {
	for _, f := range b.findings(ctx, runner) {
		if f.Status == Fail {
			return f.Found
		}
	}
	return ""
}

func (b Backup) findings(ctx context.Context, runner *run.Runner) []Finding {
	if len(b.targets) == 0 {
		return nil
	}
	version, err := b.program.Version(ctx, runner)
	list := []Finding{ok("tool restic", "version %s", version)}
	if err != nil {
		list[0] = fail("tool restic", "with Helm, set backup.resticImage instead", "%v", err)
	}
	for i, t := range b.targets {
		list = append(list, backupSecrets(t, b.sources[i]))
	}
	return list
}

func backupSecrets(t config.BackupTarget, source *secrets.Source) Finding {
	name := "backup target " + t.Name
	switch v, err := source.Read(); {
	case err != nil && isForbidden(t.Secrets):
		return warn(name, "run it again as root", "%s cannot be read", t.Secrets)
	case err != nil:
		return fail(name, "", "%v", err)
	case v.IsExposed:
		return warn(name, "run `chmod -R go= "+t.Secrets+"`, or mount the Secret with defaultMode 0400", "every user can read %s", t.Secrets)
	}
	return ok(name, "secrets in %s", t.Secrets)
}

func isForbidden(path string) bool { return os.IsPermission(unix.Access(path, unix.R_OK)) }
