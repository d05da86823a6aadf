package publish

import (
	"net/netip"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/localaccess"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// Config holds the settings and dependencies of a Publisher.
type Config struct {
	// MasterKey is the key from which CHAP passwords are derived; see RequireMasterKey.
	MasterKey chap.Key
	// ManagedKey means that the master key arrives later, through SetMasterKey, so MasterKey may
	// be nil. Each pool records the fingerprint of that key before using the key.
	ManagedKey bool
	// NodeNetworks restricts node addresses; empty allows all.
	NodeNetworks []netip.Prefix
	// Exporters is keyed by protocol. A protocol without an exporter is disabled.
	Exporters map[string]export.Exporter
	// Local is nil if the host offers no local access.
	Local   *localaccess.Local
	ZFS     pool.ZFS
	Host    pool.Host
	Secrets SecretStore
	Log     logrus.FieldLogger
}

// Publisher gives nodes access to volumes, and revokes it.
type Publisher struct {
	cfg   Config
	pools *pool.Set
	keys  *keyring.Keyring

	// gates keeps a late OpenGate from undoing the CloseGate of a drain.
	gates     sync.Mutex
	master    masterKey
	isRemoved func(node string) bool
	// areHostsUpgraded is the argument of WaitForUpgrade.
	areHostsUpgraded func() bool
}

// New returns a Publisher.
func New(cfg Config, pools *pool.Set, keys *keyring.Keyring) *Publisher {
	return &Publisher{
		cfg: cfg, pools: pools, keys: keys, master: masterKey{key: cfg.MasterKey, verdicts: map[string]error{}},
		isRemoved: func(string) bool { return false }, areHostsUpgraded: func() bool { return true },
	}
}
