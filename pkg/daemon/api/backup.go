package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// BackupCall pairs a call of `tarn backup` with its method, which a command without a daemon runs itself.
type BackupCall[Request any] struct {
	Remote admin.Method[Request, admin.Progress, backup.Result]
	Local  func(*backup.Service, context.Context, Request, backup.Progress) (backup.Result, error)
}

// These are the calls of `tarn backup`.
var (
	InitBackups    = BackupCall[backup.InitRequest]{"backup/init", (*backup.Service).Init}
	RunBackups     = BackupCall[backup.Scope]{"backup/run", (*backup.Service).BackUp}
	ListBackups    = BackupCall[backup.Scope]{"backup/list", (*backup.Service).List}
	RestoreBackups = BackupCall[backup.RestoreRequest]{"backup/restore", (*backup.Service).Restore}
	// SalvageBackups has its own name, so that an older daemon refuses it.
	SalvageBackups = BackupCall[backup.RestoreRequest]{"backup/salvage", (*backup.Service).Restore}
	VerifyBackups  = BackupCall[backup.VerifyRequest]{"backup/verify", (*backup.Service).Verify}
	ForgetBackups  = BackupCall[backup.ForgetRequest]{"backup/forget", (*backup.Service).Forget}
	// ReviewBackups serves `tarn check`.
	ReviewBackups = BackupCall[backup.Scope]{"backup/review", (*backup.Service).Review}
)

// HandleBackups registers the calls of `tarn backup`.
func HandleBackups(commands *admin.Server, s *backup.Service) {
	InitBackups.handle(commands, s)
	RunBackups.handle(commands, s)
	ListBackups.handle(commands, s)
	RestoreBackups.handle(commands, s)
	SalvageBackups.handle(commands, s)
	VerifyBackups.handle(commands, s)
	ForgetBackups.handle(commands, s)
	ReviewBackups.handle(commands, s)
}

func (c BackupCall[Request]) handle(commands *admin.Server, s *backup.Service) {
	c.Remote.Handle(commands, func(ctx context.Context, r Request, progress backup.Progress) (backup.Result, error) {
		return c.Local(s, ctx, r, progress)
	})
}
