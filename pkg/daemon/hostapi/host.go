package hostapi

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/version"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/diagnose/bugreport"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/detached"
	"github.com/tarn-csi/tarn/pkg/status"
)

// Replicas is implemented by replica.Service.
type Replicas interface {
	Measure(context.Context) error
	Status() []report.Replica
}

// Host answers the calls.
type Host struct {
	Volumes  *controller.Service
	Backups  *backup.Service
	Restores *detached.Restores
	// Files can be nil, and the host then offers no files.
	Files *Files
	// TakeOver can be nil, and the host then offers no imports.
	TakeOver func(context.Context, importing.Request) (importing.Answer, error)
	// Replicas is nil without replication.
	Replicas  Replicas
	Summarize func(pools []string) status.Summary
	Report    func(context.Context) []bugreport.File
	// MayReadSecrets reports whether the caller can already obtain the secrets of the backup targets.
	MayReadSecrets func(context.Context) bool
}

// Handle registers all calls.
func (h Host) Handle(on *admin.Server) {
	handle(on, GetInfo, h.info)
	handle(on, GetSummary, func(_ context.Context, pools []string) (status.Summary, error) { return h.Summarize(pools), nil })
	handle(on, ListReplicas, h.replicas)
	handle(on, GetReport, h.report)
	h.handleVolumes(on)
	h.handleBackups(on)
	h.handleFiles(on)
	if h.TakeOver != nil {
		handle(on, TakeOver, h.TakeOver)
	}
}

// handle registers a call that reports no progress.
func handle[Request, Result any](on *admin.Server, m admin.Method[Request, admin.None, Result], answer func(context.Context, Request) (Result, error)) {
	m.Handle(on, func(ctx context.Context, r Request, _ func(admin.None)) (Result, error) { return answer(ctx, r) })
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
