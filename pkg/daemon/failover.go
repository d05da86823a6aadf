package daemon

import (
	"context"
	"os"
	"os/exec"

	"github.com/tarn-csi/tarn/pkg/protect/ha/fitness"
	"github.com/tarn-csi/tarn/pkg/protect/ha/lastgood"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
	"github.com/tarn-csi/tarn/pkg/protect/ha/verify"
	"github.com/tarn-csi/tarn/pkg/protect/ha/writecache"
)

// watchFailover reports this host's part in high availability, if it has one. It must run once all
// ports are open, because it also saves the configuration as working.
func (d *daemon) watchFailover(background context.Context, hosted *hostDirectory) {
	var files lastgood.Files
	cluster, err := files.Cluster()
	if err != nil { // a broken description must not stop the volumes
		d.log.WithError(err).Error("cannot read the description of the cluster")
	} else if cluster == nil {
		return
	}
	if err := files.Save(d.cfg); err != nil {
		d.log.WithError(err).Error("cannot save the working configuration")
	}
	w := &fitness.Watcher{
		Host: hosted.host, Root: os.DirFS("/"), Cluster: files.Cluster, Config: d.cfg, UsesLastGood: d.cfg.Origin.File == lastgood.ConfigFile,
		KMS: d.volumes.Keys().KMSStatus, LookPath: exec.LookPath, CheckCache: writecache.Check, SectorBytes: fitness.SectorBytes,
		BackupTargets: d.cfg.Backup.Names(), BackupObstacle: func(ctx context.Context) string { return d.backupCheck.Obstacle(ctx, d.runner) },
		LastVerified: func(ctx context.Context, pool string) (verify.Record, error) { return verify.Last(ctx, d.runner, pool) },
		Survey:       fitness.Surveyor{Root: os.DirFS("/"), Pacemaker: pacemaker.Client{Runner: d.runner}, Directories: fitness.Pair{Directory: d.cfg.Directory, Certs: d.tlsSource}.Query}.Read,
	}
	w.Start(background)
	d.mon.sources.Failover, hosted.server.Fitness = w.State, w.Report
}
