package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

func (h Host) handleBackups(on *admin.Server) {
	b, scope := h.Backups, func(s *backup.Scope) *backup.Scope { return s }
	handleScoped(h, on, InitBackups, func(r *backup.InitRequest) *backup.Scope { return &r.Scope }, b.Init)
	handleScoped(h, on, RunBackups, scope, b.BackUp)
	handleScoped(h, on, ListBackups, scope, b.List)
	handleScoped(h, on, VerifyBackups, func(r *backup.VerifyRequest) *backup.Scope { return &r.Scope }, b.Verify)
	handleScoped(h, on, ForgetBackups, func(r *backup.ForgetRequest) *backup.Scope { return &r.Scope }, h.forget)
	handleScoped(h, on, ChooseBackups, func(r *backup.RestoreRequest) *backup.Scope { return &r.Scope }, b.Choose)
	handleScoped(h, on, ChooseSalvage, func(r *backup.RestoreRequest) *backup.Scope { return &r.Scope }, b.Choose)
	ReviewBackups.Handle(on, b.Review)
	h.handleRestores(on)
	h.handleReplacements(on)
	h.handleRestored(on)
}

// handleScoped registers a call that reads a backup target. A repository can hold the backups of other installations,
// so a caller without its password gets only those that a rebind would give it.
func handleScoped[Request, Report, Result any](h Host, on *admin.Server, m admin.Method[Request, Report, Result], scopeOf func(*Request) *backup.Scope,
	answer func(context.Context, Request, func(Report)) (Result, error),
) {
	m.Handle(on, func(ctx context.Context, r Request, report func(Report)) (none Result, _ error) {
		scope := scopeOf(&r)
		isTrusted := h.isCallerLocal || h.MayReadSecrets(ctx)
		scope.IsConfined = scope.IsConfined || !isTrusted
		if scope.IsConfined && scope.Installation != "" {
			return none, notHolderError("select another installation")
		}
		return answer(ctx, r, report)
	})
}

func notHolderError(action string) error {
	return fault.New(fault.Precondition, "only a router that holds the CA may %s: run the command on the storage host", action)
}

// forget protects the backups from a stolen router, which can already delete every volume.
func (h Host) forget(ctx context.Context, r backup.ForgetRequest, progress backup.Progress) (backup.Result, error) {
	if r.IsConfined {
		return backup.Result{}, notHolderError("remove backups")
	}
	return h.Backups.Forget(ctx, r, progress)
}
