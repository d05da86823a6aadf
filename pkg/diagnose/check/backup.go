package check

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
)

// Backup checks restic, and the secrets and addresses of the backup targets. It contacts no target.
type Backup struct {
	targets []backupTarget
	pools   []config.Pool
	program *restic.Program
}

type backupTarget struct {
	config.BackupTarget
	source *secrets.Source
}

// BackupReview returns the daemon's warnings about a target, for which it reads the repository.
type BackupReview func(ctx context.Context, target string) ([]string, error)

// OpenBackup must run before the chroot into the host, because the files can be in the container.
func OpenBackup(c config.Config) Backup {
	b := Backup{pools: c.Pools, program: restic.Find(c.Backup.Restic)}
	for _, t := range c.Backup.Targets {
		b.targets = append(b.targets, backupTarget{t, secrets.Open(t.Secrets)})
	}
	return b
}

// AddBackup includes the findings of b and the warnings of review in the findings of Run.
func (c *Checker) AddBackup(b Backup, runner *run.Runner, review BackupReview) {
	if len(b.targets) > 0 {
		c.added = append(c.added, probe{"tool restic", func(ctx context.Context, add func(...Finding)) { add(b.restic(ctx, runner)) }})
	}
	for _, t := range b.targets {
		c.added = append(c.added, probe{"backup target " + t.Name, func(ctx context.Context, add func(...Finding)) { add(b.target(ctx, t, review)) }})
	}
}

// Obstacle returns the first reason why this host cannot make backups, or "".
func (b Backup) Obstacle(ctx context.Context, runner *run.Runner) string {
	if len(b.targets) == 0 {
		return ""
	}
	if f := b.restic(ctx, runner); f.Status == Fail {
		return f.Found
	}
	for _, t := range b.targets {
		if f := t.secrets(); f.Status == Fail {
			return f.Found
		}
	}
	return ""
}

// Doubts implements backup.Config.Doubts. Unreadable secrets cause no doubt, because restic cannot start with them.
func (b Backup) Doubts(target string) (password string, address []string) {
	t := b.targets[slices.IndexFunc(b.targets, func(t backupTarget) bool { return t.Name == target })]
	if v, err := t.source.Read(); err == nil {
		password = v.PasswordDoubt()
	}
	return password, addressDoubts(host{root: "/"}, t.BackupTarget, b.pools)
}

func (b Backup) restic(ctx context.Context, runner *run.Runner) Finding {
	version, err := b.program.Version(ctx, runner)
	if err != nil {
		return fail("tool restic", "with Helm, set backup.resticImage instead", "%v", err)
	}
	return ok("tool restic", "version %s", version)
}

func (b Backup) target(ctx context.Context, t backupTarget, review BackupReview) Finding {
	f := t.secrets()
	password, warnings := b.Doubts(t.Name)
	if password != "" {
		warnings = append(warnings, backup.PasswordWarning(password))
	}
	if f.Status != Fail && !isForbidden(t.Secrets) {
		more, err := review(ctx, t.Name)
		if warnings = append(warnings, more...); err != nil {
			warnings = append(warnings, fmt.Sprintf("the daemon cannot review it (%v): restart Tarn if it was upgraded or has other settings", err))
		}
	}
	if len(warnings) == 0 {
		return f
	}
	doubtful := warn(f.Name, "", "%s", strings.Join(warnings, "; "))
	if f.Status == OK {
		return doubtful
	}
	f.join(doubtful)
	return f
}

func (t backupTarget) secrets() Finding {
	name := "backup target " + t.Name
	switch v, err := t.source.Read(); {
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
