package reconcile

import (
	"context"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/health"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/listing"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// Config holds the settings and dependencies of a Reconciler.
type Config struct {
	// Exporters is keyed by protocol. A protocol without an exporter is disabled.
	Exporters map[string]export.Exporter
	ZFS       pool.ZFS
	Host      pool.Host
	// Events lets an idle reconcile skip its listings. It can be nil.
	Events EventSource
	// Movable is nil unless pools can move between hosts. If it is set, a pool that is not
	// imported is not an error. The exports of such a pool are removed after StaleAfter.
	Movable    pool.MovableHost
	StaleAfter time.Duration
	// IsNFSStarting reports whether a failover is still starting the NFS server. It can be nil.
	IsNFSStarting func() bool
	// KMS wraps the keys of encrypted volumes. Run polls the clients, and the caller closes them.
	KMS kms.Clients
	// FinishRollbacks restores the size of those volumes whose rollback was interrupted.
	FinishRollbacks func(context.Context, []*record.Volume)
	// FinishExchange completes a pool's interrupted exchange, if it has one.
	FinishExchange func(context.Context, *pool.Pool) error
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
	// ReconcileInterval is the pause after a successful reconcile.
	ReconcileInterval time.Duration
	Log               logrus.FieldLogger
}

// Reconciler makes the kernel's exports, mounts and keys match the stored publications.
type Reconciler struct {
	cfg       Config
	pools     *pool.Set
	keys      *keyring.Keyring
	publisher *publish.Publisher
	bin       *trash.Bin
	reclaimer *reclaim.Reclaimer
	observer  *health.Observer
	heartbeat *op.Heartbeat

	// listings has an entry for each pool. The map never changes.
	listings map[*pool.Pool]*listing.Cache
	logOnce  op.LogOnce
	foreign  foreignExports
	// awaitedKMS is the set of KMS clients that were seen to be down.
	awaitedKMS sync.Map

	mu      sync.Mutex
	started bool
	servers error // set if the servers of all protocols were down in the last reconcile
	last    report.Reconcile
	// gateAttempts counts the consecutive reconciles with failed exports, by protocol and pool.
	gateAttempts map[string]int
}

// New returns a Reconciler.
func New(cfg Config, pools *pool.Set, keys *keyring.Keyring, publisher *publish.Publisher, bin *trash.Bin, reclaimer *reclaim.Reclaimer, observer *health.Observer, heartbeat *op.Heartbeat) *Reconciler {
	return &Reconciler{cfg: cfg, pools: pools, keys: keys, publisher: publisher, bin: bin, reclaimer: reclaimer, observer: observer, heartbeat: heartbeat,
		listings: newListings(cfg.ZFS, pools), gateAttempts: map[string]int{}}
}

// NewHeartbeat returns the heartbeat that a Reconciler and its pools share. Its limit derives from
// the operation timeout.
func NewHeartbeat(operation time.Duration) *op.Heartbeat {
	return op.NewHeartbeat("the reconcile", (pool.MaxListFactor+1)*operation+heartbeatGrace)
}
