package trash

import (
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Config holds the settings and dependencies of a Bin.
type Config struct {
	ZFS  pool.ZFS
	Host pool.Host
	// DeleteForeignSnapshots lets an eviction destroy snapshots that other tools created.
	DeleteForeignSnapshots bool
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
	// ReconcileInterval is the pause after a successful reconcile.
	ReconcileInterval time.Duration
	Log               logrus.FieldLogger
}

// Bin is the trash of all pools.
type Bin struct {
	cfg       Config
	pools     *pool.Set
	keys      *keyring.Keyring
	destroyer *destroy.Destroyer

	// trashes holds the state of each pool's trash. The map never changes.
	trashes map[*pool.Pool]*trashState
	// saving has a lock for each ZFS pool, which is held while a snapshot that takes space is created. The map never changes.
	saving  map[string]*semaphore.Weighted
	logOnce op.LogOnce
}

// New returns a Bin.
func New(cfg Config, pools *pool.Set, keys *keyring.Keyring, destroyer *destroy.Destroyer) *Bin {
	b := &Bin{cfg: cfg, pools: pools, keys: keys, destroyer: destroyer}
	b.trashes, b.saving = map[*pool.Pool]*trashState{}, map[string]*semaphore.Weighted{}
	for _, p := range pools.All() {
		b.trashes[p], b.saving[zfs.PoolOf(p.Parent)] = &trashState{}, semaphore.NewWeighted(1)
	}
	return b
}
