package move

import (
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// Config holds the settings and dependencies of a Mover.
type Config struct {
	// Exporters is keyed by protocol. A protocol without an exporter is disabled.
	Exporters map[string]export.Exporter
	Host      pool.Host
	// Movable is nil unless pools can move between hosts. Drain fails without it.
	Movable pool.MovableHost
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
	Log       logrus.FieldLogger
}

// Mover drains a pool for a move, and reports the pools to the directory.
type Mover struct {
	cfg       Config
	pools     *pool.Set
	keys      *keyring.Keyring
	publisher *publish.Publisher
}

// New returns a Mover.
func New(cfg Config, pools *pool.Set, keys *keyring.Keyring, publisher *publish.Publisher) *Mover {
	return &Mover{cfg: cfg, pools: pools, keys: keys, publisher: publisher}
}
