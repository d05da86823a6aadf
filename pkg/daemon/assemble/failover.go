package assemble

import (
	"io/fs"
	"os"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/lastgood"
)

// addFailover marks the pools that ha.yaml gives to Pacemaker. A broken file must not stop the volumes,
// so it is only logged.
func addFailover(pools []pool.Config, log logrus.FieldLogger) {
	cluster, err := lastgood.Files{}.Cluster()
	if err == nil && cluster == nil {
		return
	}
	var host string
	if cluster != nil {
		host, err = os.Hostname()
	}
	if err == nil {
		err = markFailover(pools, cluster, host, os.DirFS("/"))
	}
	if err != nil {
		log.WithError(err).Error("cannot guard the pool against an import without DRBD")
	}
}

func markFailover(pools []pool.Config, cluster *ha.Cluster, host string, root fs.FS) error {
	for i, p := range pools {
		if zfs.PoolOf(p.Parent) != cluster.Pool {
			continue
		}
		// The witness has the file too, and can have an unrelated pool with the same name.
		if _, _, err := cluster.Pair(host); err != nil {
			return err
		}
		pools[i].Failover = &pool.Failover{Host: host, CheckImport: func() error { return ha.CheckImport(root, cluster.Pool, cluster.Volumes()) }}
	}
	return nil
}

// isArriving reports whether the resource agent is importing the pool or starting the NFS server.
func isArriving() bool {
	held, err := lock.IsHeld(ha.ArrivalLock)
	return held && err == nil // without access to the lock, the daemon only needs a second reconcile
}
