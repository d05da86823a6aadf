package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/version"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/diagnose/bugreport"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/detached"
	"github.com/tarn-csi/tarn/pkg/status"
)

// Replicas is implemented by replica.Service.
type Replicas interface {
	Measure(context.Context) error
	Hurry(pool string) string
	Status() []report.Replica
}

// Reverter is implemented by rollback.Reverter.
type Reverter interface {
	Plan(context.Context, rollback.Target) (rollback.Proposal, error)
	Apply(context.Context, rollback.Request) (rollback.Plan, error)
}

// Host answers the calls. In a command's own process, it has either Volumes or Backups.
type Host struct {
	Volumes  *controller.Service
	Backups  *backup.Service
	Restores *detached.Restores
	// Reverter can be nil, which means that of Volumes.
	Reverter Reverter
	// Files can be nil, and the host then offers no files.
	Files *Files
	// TakeOver can be nil, and the host then offers no imports.
	TakeOver func(context.Context, importing.Request) (importing.Answer, error)
	// Replicas is nil without replication.
	Replicas  Replicas
	Summarize func(pools []string) status.Summary
	Report    func(context.Context) []bugreport.File
	// MayReadSecrets reports whether a calling router can already obtain the secrets of the backup targets.
	MayReadSecrets func(context.Context) bool

	// isCallerLocal is true if the callers run on this host, and so can read its secrets and write its files.
	isCallerLocal bool
}

// ForCommands returns all calls and their aliases, for the commands that run on this host.
func (h Host) ForCommands() *admin.Server {
	h.isCallerLocal = true
	all := h.handleAll()
	for name, alias := range aliases {
		all.Forward(alias, all, name)
	}
	if h.Replicas != nil {
		ListOwnReplicas.Answer(all, h.replicas)
	}
	return all
}

// ForRouters returns only routerCalls.
func (h Host) ForRouters() *admin.Server {
	all, allowed := h.handleAll(), &admin.Server{}
	for _, name := range routerCalls {
		allowed.Forward(name, all, name)
	}
	return allowed
}

func (h Host) handleAll() *admin.Server {
	on := &admin.Server{}
	GetInfo.Answer(on, h.info)
	GetSummary.Answer(on, func(_ context.Context, pools []string) (status.Summary, error) { return h.Summarize(pools), nil })
	ListReplicas.Answer(on, h.replicas)
	GetReport.Answer(on, h.report)
	if h.Volumes != nil {
		h.handleVolumes(on)
		h.handleRollback(on)
	}
	if h.Backups != nil {
		h.handleBackups(on)
	}
	if h.Files != nil {
		h.handleFiles(on)
	}
	if h.TakeOver != nil {
		TakeOver.Answer(on, h.TakeOver)
	}
	return on
}

func (h Host) info(context.Context, admin.None) (Info, error) {
	info := Info{Version: version.Version, Pools: h.Volumes.Pools().Names(), Targets: h.Backups.Targets(), Restores: h.Restores.List(), Reading: h.Backups.Reading()}
	for _, p := range h.Volumes.Pools().All() {
		if p.ImportState().IsAbsent() {
			info.AbsentPools = append(info.AbsentPools, p.Name)
		}
	}
	return info, nil
}

func (h Host) replicas(ctx context.Context, refresh bool) (_ []report.Replica, err error) {
	if h.Replicas == nil {
		return nil, nil
	}
	if refresh {
		err = h.Replicas.Measure(ctx)
	}
	return h.Replicas.Status(), err
}

func (h Host) report(ctx context.Context, _ admin.None) (files []ReportFile, _ error) {
	for _, f := range h.Report(ctx) {
		files = append(files, ReportFile{f.Name, f.Content, f.Error})
	}
	return files, nil
}
