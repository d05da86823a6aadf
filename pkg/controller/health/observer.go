package health

import (
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// Config holds the dependencies of an Observer.
type Config struct {
	// Exporters is keyed by protocol. A protocol without an exporter is disabled.
	Exporters map[string]export.Exporter
	ZFS       pool.ZFS
	Host      pool.Host
}

// Observer reports volumes and their conditions. It changes nothing.
type Observer struct {
	cfg       Config
	pools     *pool.Set
	keys      *keyring.Keyring
	publisher *publish.Publisher
}

// New returns an Observer.
func New(cfg Config, pools *pool.Set, keys *keyring.Keyring, publisher *publish.Publisher) *Observer {
	return &Observer{cfg: cfg, pools: pools, keys: keys, publisher: publisher}
}
