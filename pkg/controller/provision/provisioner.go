package provision

import (
	"context"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
)

// Config holds the settings and dependencies of a Provisioner.
type Config struct {
	ZFS  pool.ZFS
	Host pool.Host
	// Movable is nil unless pools can move between hosts. A drain then waits for full copies.
	Movable pool.MovableHost
	// KMS wraps the keys of encrypted volumes. Requests choose among these clients.
	KMS kms.Clients
	// BackupTargets names the targets that the parameter backup can select.
	BackupTargets []string
	// ResizeExport updates the export of an expanded volume.
	ResizeExport func(ctx context.Context, r *record.Volume, sizeBytes int64) error
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
	Log       logrus.FieldLogger
}

// Provisioner creates, clones, copies, expands and modifies volumes.
type Provisioner struct {
	cfg       Config
	pools     *pool.Set
	rules     class.Rules
	keys      *keyring.Keyring
	destroyer *destroy.Destroyer
	bin       *trash.Bin
	snapshots *snapshot.Store
	guard     *room.Guard

	failures copyFailures
	// stopping is canceled by Stop to interrupt running copies.
	stopping context.Context
	stop     context.CancelFunc
}

// New returns a Provisioner.
func New(cfg Config, pools *pool.Set, rules class.Rules, keys *keyring.Keyring, destroyer *destroy.Destroyer, bin *trash.Bin, snapshots *snapshot.Store, guard *room.Guard) *Provisioner {
	pr := &Provisioner{cfg: cfg, pools: pools, rules: rules, keys: keys, destroyer: destroyer, bin: bin, snapshots: snapshots, guard: guard}
	pr.stopping, pr.stop = context.WithCancel(context.Background())
	return pr
}

// Room returns the guard that the caller of CreateFilled must use.
func (pr *Provisioner) Room() *room.Guard { return pr.guard }

// Stop interrupts the running copies, which resume when their requests are retried.
func (pr *Provisioner) Stop() { pr.stop() }
