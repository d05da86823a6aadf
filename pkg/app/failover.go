package app

import (
	"context"
	"os"
	"os/exec"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/ha"
	"github.com/tarn-csi/tarn/pkg/ha/fitness"
	"github.com/tarn-csi/tarn/pkg/ha/lastgood"
	"github.com/tarn-csi/tarn/pkg/ha/verify"
	"github.com/tarn-csi/tarn/pkg/ha/writecache"
)

// getService takes the name of a ZFS pool.
const getService admin.Method[string, admin.None, move.Service] = "pool/service"

// handleService registers the call with which the resource agent monitors a pool.
func handleService(commands *admin.Server, volumes *controller.Service) {
	getService.Handle(commands, func(ctx context.Context, zpool string, _ func(admin.None)) (move.Service, error) {
		return volumes.Mover().Service(ctx, zpool, volumes.Reconciler().Last())
	})
}

// isArriving reports whether the resource agent is importing the pool or starting the NFS server.
func isArriving() bool {
	held, err := lock.IsHeld(ha.ArrivalLock)
	return held && err == nil // without access to the lock, the daemon only needs a second reconcile
}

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
		Host: hosted.host, Root: os.DirFS("/"), Cluster: files.Cluster, UsesLastGood: d.cfg.Origin.File == lastgood.ConfigFile,
		KMS: d.volumes.Keys().KMSStatus, LookPath: exec.LookPath, CheckCache: writecache.Check, SectorBytes: fitness.SectorBytes,
		LastVerified: func(ctx context.Context, pool string) (verify.Record, error) { return verify.Last(ctx, d.runner, pool) },
	}
	w.Start(background)
	d.mon.sources.Failover, hosted.server.Fitness = w.State, w.Report
}
