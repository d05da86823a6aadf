package trash

import (
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Config holds the settings and dependencies of a Bin.
type Config struct {
	ZFS pool.ZFS
	// DeleteForeignSnapshots lets an eviction destroy snapshots that other tools created.
	DeleteForeignSnapshots bool
	// KeepDeleted is the time of a volume without its own.
	KeepDeleted time.Duration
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
	guard     *room.Guard

	// trashes holds the state of each pool's trash. The map never changes.
	trashes map[*pool.Pool]*trashState
	// saving has a lock for each ZFS pool, which is held while a snapshot that takes space is created. The map never changes.
	saving  map[string]*semaphore.Weighted
	logOnce op.LogOnce
}

// New returns a Bin.
func New(cfg Config, pools *pool.Set, keys *keyring.Keyring, destroyer *destroy.Destroyer, guard *room.Guard) *Bin {
	b := &Bin{cfg: cfg, pools: pools, keys: keys, destroyer: destroyer, guard: guard}
	b.trashes, b.saving = map[*pool.Pool]*trashState{}, map[string]*semaphore.Weighted{}
	for _, p := range pools.All() {
		b.trashes[p], b.saving[zfs.PoolOf(p.Parent)] = &trashState{}, semaphore.NewWeighted(1)
	}
	return b
}
