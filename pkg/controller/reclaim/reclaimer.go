package reclaim

import (
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
)

// Config holds the settings and dependencies of a Reclaimer.
type Config struct {
	ZFS  pool.ZFS
	Host pool.Host
	// DeleteForeignSnapshots allows the driver to destroy snapshots that other tools created.
	// The driver does so only if the volume has been deleted and nothing else depends on it.
	DeleteForeignSnapshots bool
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
	// ReconcileInterval is the pause after a successful reconcile.
	ReconcileInterval time.Duration
	Log               logrus.FieldLogger
}

// Reclaimer deletes volumes, and frees their space when nothing needs it any more.
type Reclaimer struct {
	cfg       Config
	pools     *pool.Set
	keys      *keyring.Keyring
	publisher *publish.Publisher

	// trashes holds the state of each pool's trash. The map never changes.
	trashes map[*pool.Pool]*trashState
	logOnce op.LogOnce
}

// New returns a Reclaimer.
func New(cfg Config, pools *pool.Set, keys *keyring.Keyring, publisher *publish.Publisher) *Reclaimer {
	rc := &Reclaimer{cfg: cfg, pools: pools, keys: keys, publisher: publisher}
	rc.trashes = map[*pool.Pool]*trashState{}
	for _, p := range pools.All() {
		rc.trashes[p] = &trashState{}
	}
	return rc
}
