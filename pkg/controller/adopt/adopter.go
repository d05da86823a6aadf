package adopt

import (
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// Config holds the settings and dependencies of an Adopter.
type Config struct {
	// Driver is the driver name, which the parent dataset must have as its owner.
	Driver string
	// Exporters is keyed by protocol. A protocol without an exporter is disabled.
	Exporters map[string]export.Exporter
	ZFS       pool.ZFS
	Host      pool.Host
	// BackupTargets names the targets that the class of an import can select.
	BackupTargets []string
	// Devices is needed only for zvols.
	Devices Devices
}

// Adopter turns an existing dataset into a volume.
type Adopter struct {
	cfg       Config
	pools     *pool.Set
	rules     class.Rules
	keys      *keyring.Keyring
	publisher *publish.Publisher
	destroyer *destroy.Destroyer
	guard     *room.Guard
}

// New returns an Adopter.
func New(cfg Config, pools *pool.Set, rules class.Rules, keys *keyring.Keyring, publisher *publish.Publisher, destroyer *destroy.Destroyer, guard *room.Guard) *Adopter {
	return &Adopter{cfg: cfg, pools: pools, rules: rules, keys: keys, publisher: publisher, destroyer: destroyer, guard: guard}
}
