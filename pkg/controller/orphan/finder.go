package orphan

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/health"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// Config holds the settings and dependencies of a Finder.
type Config struct {
	// Exporters is keyed by protocol. A protocol without an exporter is disabled.
	Exporters map[string]export.Exporter
	ZFS       pool.ZFS
	// NodeState is nil unless the host is also a node.
	NodeState NodeState
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
}

// Finder finds and removes the resources that belong to no volume, and lists the volumes that can
// be recovered.
type Finder struct {
	cfg       Config
	pools     *pool.Set
	publisher *publish.Publisher
	destroyer *destroy.Destroyer
	observer  *health.Observer
}

// New returns a Finder.
func New(cfg Config, pools *pool.Set, publisher *publish.Publisher, destroyer *destroy.Destroyer, observer *health.Observer) *Finder {
	return &Finder{cfg: cfg, pools: pools, publisher: publisher, destroyer: destroyer, observer: observer}
}
