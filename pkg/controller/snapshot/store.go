package snapshot

import (
	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/room"
)

// Config holds the dependencies of a Store.
type Config struct {
	ZFS pool.ZFS
}

// Store creates, finds and deletes snapshots and group snapshots.
type Store struct {
	cfg       Config
	pools     *pool.Set
	destroyer *destroy.Destroyer
	guard     *room.Guard
}

// New returns a Store.
func New(cfg Config, pools *pool.Set, destroyer *destroy.Destroyer, guard *room.Guard) *Store {
	return &Store{cfg: cfg, pools: pools, destroyer: destroyer, guard: guard}
}
