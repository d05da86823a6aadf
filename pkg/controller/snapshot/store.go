package snapshot

import (
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
)

// Config holds the settings and dependencies of a Store.
type Config struct {
	ZFS pool.ZFS
}

// Store creates, finds and deletes snapshots and group snapshots.
type Store struct {
	cfg       Config
	pools     *pool.Set
	reclaimer *reclaim.Reclaimer
}

// New returns a Store.
func New(cfg Config, pools *pool.Set, reclaimer *reclaim.Reclaimer) *Store {
	return &Store{cfg: cfg, pools: pools, reclaimer: reclaimer}
}
