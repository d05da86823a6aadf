package daemon

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/grpctls"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/diagnose/bugreport"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup/detached"
	"github.com/tarn-csi/tarn/pkg/protect/browse"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/pkg/status"
)

// reportTimeout limits a host's part of a router's bug report.
const reportTimeout = time.Minute

// startHostAPI builds the handlers for commands and routers. replicas can be nil.
func (d *daemon) startHostAPI(background context.Context, replicas *replica.Service) {
	if d.volumes == nil {
		return
	}
	restores := detached.New(background)
	d.work.Go(func() error { restores.Wait(); return nil })
	d.hostAPI = api.Host{
		Volumes: d.volumes, Backups: d.backups, Restores: restores, Report: d.report, TakeOver: d.takeOver,
		Files:          &api.Files{OpenSnapshot: d.openSnapshot},
		Summarize:      func([]string) status.Summary { return d.mon.sources.Summarize() },
		MayReadSecrets: d.isHolderCalling,
	}
	if replicas != nil {
		d.hostAPI.Replicas = replicas
	}
}

// isHolderCalling reports whether a call on the link comes from a holder of the CA, which can read this host's keys.
func (d *daemon) isHolderCalling(ctx context.Context) bool {
	return d.member.settings != nil && d.member.settings.Identity.HoldsCA(grpctls.Caller(ctx))
}

func (d *daemon) openSnapshot(ctx context.Context, snapshot string) (*os.File, error) {
	client, err := zfs.New(d.runner, d.cfg.OperationTimeout)
	if err != nil {
		return nil, err
	}
	return browse.OpenMounted(filepath.Join(d.cfg.RunDir, "browse"), func(dir string) error { return client.MountAt(ctx, snapshot, dir) })
}

func (d *daemon) report(ctx context.Context) []bugreport.File {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	state, err := d.state()
	return bugreport.Collect(ctx, append(state.Parts(err), bugreport.Host(d.cfg, d.runner)...))
}

func (d *daemon) takeOver(ctx context.Context, r importing.Request) (importing.Answer, error) {
	m, err := assemble.Mover(d.cfg, d.volumes, d.runner, d.log)
	if err != nil {
		return importing.Answer{}, err
	}
	return m.Do(ctx, r)
}
