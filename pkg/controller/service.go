package controller

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/kms"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// ZFS is the part of pkg/zfs that the service uses.
type ZFS interface {
	Datasets
	Snapshots
	ZFSKeys
	// Inventory lists all datasets and snapshots below the parent dataset, including those that
	// other tools created. It runs one command, which reads zfs.InventoryProperties.
	Inventory(ctx context.Context, parent string) ([]zfs.Dataset, error)
	// FindByProperty finds the filesystems and zvols on which a user property is set. It returns
	// a map from property value to dataset name. A single command searches all imported pools.
	FindByProperty(ctx context.Context, property string) (map[string]string, error)
}

// Datasets reads and changes filesystems and zvols. Some methods also accept snapshots.
type Datasets interface {
	// Get runs a command that reads all properties.
	Get(ctx context.Context, name string) (zfs.Dataset, error)
	// Lookup normally starts no process, but reads only the properties of zfs.Dataset.Brief. A
	// Lookup that hangs in the kernel delays the daemon's exit, so periodic checks use Get.
	Lookup(ctx context.Context, name string) (zfs.Dataset, error)
	// Inherited has the same limits as Lookup and normally starts no process.
	Inherited(ctx context.Context, filesystem string) (zfs.Inherited, error)
	Children(ctx context.Context, parent string) ([]zfs.Dataset, error)
	// ScanChildren is like Children, but has the same limits as Lookup and normally starts no
	// process. It passes each child to found, if possible before the listing has ended.
	ScanChildren(ctx context.Context, parent string, found func(zfs.Dataset)) ([]zfs.Dataset, error)
	Create(ctx context.Context, s zfs.Spec) error
	Destroy(ctx context.Context, name string) error
	Set(ctx context.Context, name string, s zfs.Setting) error
	Inherit(ctx context.Context, name, property string) error
	Rename(ctx context.Context, from, to string) error
	Attributes
}

// Attributes holds the operations for expanding and modifying a volume.
type Attributes interface {
	// GetWithParent is like Lookup, but also reads the parent dataset.
	GetWithParent(ctx context.Context, name string) (d, above zfs.Dataset, err error)
	// SetAll runs one command that sets the properties in the given order. If the command fails,
	// some of the properties might already be set.
	SetAll(ctx context.Context, name string, list []zfs.Setting) error
}

// Snapshots creates, lists, clones, copies and destroys snapshots.
type Snapshots interface {
	Snapshot(ctx context.Context, s zfs.SnapshotSpec) error
	Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error)
	// SnapshotUses lists all snapshots below the parent dataset, including those that other
	// tools created. Each entry reports the snapshot's clones and its number of ZFS holds.
	SnapshotUses(ctx context.Context, parent string) ([]zfs.Dataset, error)
	Clone(ctx context.Context, snapshot string, s zfs.Spec) error
	// Promote makes a clone the owner of its origin snapshot and of all older snapshots.
	Promote(ctx context.Context, clone string) error
	DestroyDeferred(ctx context.Context, snapshot string) error
	// Copy copies a snapshot into a new dataset, or resumes an interrupted copy.
	Copy(ctx context.Context, snapshot string, s zfs.Spec) error
	// DropCopy destroys a partial copy.
	DropCopy(ctx context.Context, dataset string) error
}

// Host provides the operations on the storage host that are not part of the ZFS interface.
type Host interface {
	// Available returns the bytes that can be written below a dataset.
	Available(ctx context.Context, dataset string) (int64, error)
	// Freeing returns the bytes of destroyed datasets that the dataset's zpool has yet to free.
	Freeing(ctx context.Context, dataset string) (int64, error)
	// ZvolReservation returns the space that a thick zvol would reserve. It creates nothing.
	ZvolReservation(ctx context.Context, s zfs.Spec) (int64, error)
	Mounter
	// SetRoot sets the owner and mode of a mounted filesystem's root directory. It does nothing
	// unless the directory is empty, belongs to root and has mode 0755.
	SetRoot(ctx context.Context, dir string, r zfs.Root) error
	// ReleaseFilesystem makes the NFS server release the filesystem that is mounted at dir. The
	// list "alive" contains the addresses of clients whose state must not be dropped. If the
	// filesystem is still in use afterwards, the error says what is using it.
	ReleaseFilesystem(ctx context.Context, dir string, alive []netip.Addr) error
	// ReleaseDevice deactivates the LVM logical volumes that the host has activated on a zvol.
	// If the zvol is still in use afterwards, the error says what is using it.
	ReleaseDevice(ctx context.Context, device string) error
	// LooksEmpty reports whether a dataset holds no data.
	LooksEmpty(ctx context.Context, d zfs.Dataset) (bool, error)
	Watcher
}

// Mounter mounts filesystems on the storage host.
type Mounter interface {
	// MountedAt returns the mount point of a filesystem, and whether it is mounted.
	MountedAt(ctx context.Context, dataset string) (string, bool, error)
	Mount(ctx context.Context, dataset, dir string, atime bool) error
	// MountNew is like Mount, but faster. The filesystem must be new and never have been renamed.
	MountNew(ctx context.Context, dataset, dir string, atime bool) error
	// FinishAccounting prepares an unmounted, encrypted filesystem that was received for its first
	// writable mount.
	FinishAccounting(ctx context.Context, dataset string) error
	// Remount changes the atime option of a mounted filesystem.
	Remount(ctx context.Context, dir string, atime bool) error
	// Unmount fails with zfs.ErrBusy while the filesystem is in use.
	Unmount(ctx context.Context, dir string) error
}

// Config holds the settings and dependencies of a Service.
type Config struct {
	// Driver is the driver name. It is stored on each parent dataset to mark ownership.
	Driver string
	Pools  []PoolConfig
	// RetiredPools names former pools, whose volumes count as deleted.
	RetiredPools []string
	Naming       volume.IQNScheme
	// MasterKey is required if a pool uses derived CHAP passwords.
	MasterKey chap.Key
	// ManagedKey means that the master key arrives later, through SetMasterKey, so MasterKey may
	// be nil. Each pool records the fingerprint of that key before using the key.
	ManagedKey bool
	// NodeNetworks restricts node addresses; empty allows all.
	NodeNetworks []netip.Prefix
	// Exporters is keyed by protocol. A protocol without an exporter is disabled.
	Exporters map[string]export.Exporter
	// DefaultProtocol is used if a request does not determine the protocol. An empty value means
	// NFS.
	DefaultProtocol string

	ZFS     ZFS
	Host    Host
	Secrets SecretStore
	// Movable is nil unless pools can move between hosts. If it is set, a pool that is not
	// imported is not an error. The exports of such a pool are removed after StaleAfter.
	Movable    MovableHost
	StaleAfter time.Duration
	// KMS wraps the keys of encrypted volumes. Run polls the clients, and the caller closes them.
	KMS kms.Clients
	// Devices is only used by Adopt.
	Devices Devices
	// NodeState is only used by Orphans. It is nil unless the host is also a node.
	NodeState NodeState
	// DeleteForeignSnapshots allows the driver to destroy snapshots that other tools created.
	// The driver does so only if the volume has been deleted and nothing else depends on it.
	DeleteForeignSnapshots bool
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
	// ReconcileInterval is the pause after a successful reconcile.
	ReconcileInterval time.Duration
	// LockDir holds one lock file per parent dataset.
	LockDir string
	// Instance can be nil if no other driver process runs on the host.
	Instance Instance
	// Passive is true if the service only inspects the pools, possibly while another driver
	// process is using them. A passive service needs no MasterKey.
	Passive bool
	Log     logrus.FieldLogger
}

// PoolConfig is one pool of the configuration.
type PoolConfig struct {
	// Name is the pool's name in volume ids and parameters.
	Name string
	// Parent is the dataset under which volumes are made. It must exist.
	Parent string
	// Addresses are the IP addresses that nodes use to reach the pool's volumes.
	Addresses []netip.Addr
	// Ports holds the ports that differ from the default port of their protocol.
	Ports map[string]uint16
	// CHAP selects how the pool's iSCSI targets authenticate nodes.
	CHAP chap.Mode
}

// SecretStore stores the CHAP credentials of published volumes if the pool uses CHAP mode
// "secrets". The driver needs them to restore iSCSI targets after a reboot, because the
// orchestrator does not send them again. These credentials are the only state that is stored
// outside ZFS.
type SecretStore interface {
	Put(uuid, node string, c chap.Credentials) error
	// Get returns false if no credentials are stored.
	Get(uuid, node string) (chap.Credentials, bool, error)
	// Remove succeeds if no credentials are stored.
	Remove(uuid, node string) error
}

// Service serves the volumes of every configured pool.
type Service struct {
	cfg   Config
	ops   *op.Table
	pools map[string]*pool
	order []string
	rules class.Rules

	// onOpen is called with the parent dataset whenever a pool is opened.
	onOpen func(ctx context.Context, p *pool, parent zfs.Dataset)
	// liveClients returns the clients whose state must survive when a busy filesystem is released.
	liveClients func(context.Context) ([]netip.Addr, error)
	// allRead is true if the last reconcile could read every pool.
	allRead atomic.Bool
	// trashes holds the state of each pool's trash. The map never changes.
	trashes map[*pool]*trashState

	published publicationCache
	modified  modifiedIDs
	logOnce   op.LogOnce
	foreign   foreignExports
	failures  copyFailures
	managed   managedKey
	keyUsers  keyUsers
	// awaitedKMS is the set of KMS clients that were down when a volume had to be unlocked.
	awaitedKMS sync.Map

	// stopping is canceled by Drain to interrupt running copies.
	stopping context.Context
	stop     context.CancelFunc

	mu      sync.Mutex
	started bool
	servers error // set if the servers of all protocols were down in the last reconcile
	last    report.Reconcile

	heartbeat *op.Heartbeat
}

// New returns a service. It does not access the pools.
func New(cfg Config) (*Service, error) {
	if cfg.Instance == nil {
		cfg.Instance = soleProcess{}
	}
	s := &Service{cfg: cfg, ops: op.NewTable(), pools: map[string]*pool{}, trashes: map[*pool]*trashState{}}
	s.onOpen, s.liveClients = s.admitMasterKey, s.nfsClients
	s.heartbeat = op.NewHeartbeat("the reconcile", (maxListFactor+1)*cfg.Operation+heartbeatGrace)
	s.stopping, s.stop = context.WithCancel(context.Background())
	for _, p := range cfg.Pools {
		if s.pools[p.Name] != nil {
			return nil, fault.New(fault.Invalid, "pool %q is configured twice", p.Name)
		}
		if p.CHAP == chap.Derived && cfg.MasterKey == nil && cfg.Exporters[volume.ISCSI] != nil && !cfg.Passive && !cfg.ManagedKey {
			return nil, fault.New(fault.Invalid, "pool %q uses derived CHAP passwords, but no master key is configured", p.Name)
		}
		s.pools[p.Name] = newPool(p)
		s.order, s.trashes[s.pools[p.Name]] = append(s.order, p.Name), &trashState{}
	}
	s.rules = class.NewRules(s.order, s.Protocols(), cfg.DefaultProtocol)
	if cfg.ManagedKey && cfg.MasterKey != nil {
		s.SetMasterKey(cfg.MasterKey)
	}
	if len(s.order) == 0 {
		return nil, fault.New(fault.Invalid, "no pool is configured")
	}
	return s, nil
}

// Protocols returns the enabled protocols, sorted.
func (s *Service) Protocols() []string {
	var list []string
	for p := range s.cfg.Exporters {
		list = append(list, p)
	}
	slices.Sort(list)
	return list
}

// change returns a Runner that locks the given volumes, in addition to the keys of spec. The
// operation continues if its caller cancels. Its default timeout is the operation timeout.
func (s *Service) change(spec op.Spec, ids ...volume.ID) op.Runner {
	keys := slices.Clone(spec.Keys)
	for _, id := range ids {
		keys = append(keys, id.String())
	}
	slices.Sort(keys)
	spec.Keys, spec.Detached, spec.Wait = slices.Compact(keys), true, reconcileWait
	return func(ctx context.Context, fn func(context.Context) error) error {
		return s.operation(ids[0].Pool, spec).Do(ctx, func(ctx context.Context) error {
			defer func() {
				for _, id := range ids {
					s.modified.add(id)
				}
			}()
			return fn(ctx)
		})
	}
}

// read returns a Runner that locks nothing. It returns at the deadline of its context, even if
// the operation is blocked on a suspended pool.
func (s *Service) read(what, pool string) op.Runner {
	return s.operation(pool, op.Spec{What: what, Timeout: s.listTimeout(pool)})
}

// operation returns a Runner for an operation that counts as a call of the named pool. A drain
// waits for such calls, and refuses new ones. The pool's name is empty for an operation outside
// the pools. The default timeout is the operation timeout.
func (s *Service) operation(pool string, spec op.Spec) op.Runner {
	spec.Group, spec.Timeout = groupOf(pool), cmp.Or(spec.Timeout, s.cfg.Operation)
	return s.ops.Runner(spec)
}

// exclusive returns a Runner that only holds a lock. It has no timeout and belongs to no pool.
func (s *Service) exclusive(what, key string) op.Runner {
	return s.ops.Runner(op.Spec{What: what, Keys: []string{key}})
}

func groupOf(pool string) string {
	if pool == "" {
		return ""
	}
	return "pool " + pool
}

// isLocked reports whether an operation holds the lock of a volume.
func (s *Service) isLocked(id volume.ID) bool { return s.ops.IsLocked(id.String()) }

// Drain waits for running operations. It interrupts copies, which resume when the request is
// retried.
func (s *Service) Drain(ctx context.Context) error {
	s.stop()
	return s.ops.Drain(ctx)
}

// Operations returns the running operations.
func (s *Service) Operations() []op.Running { return s.ops.Running() }

// loadOption changes what load reads and accepts. Options are combined with |.
type loadOption int

const (
	// usable accepts only a volume that calls can use.
	usable loadOption = 0
	// allProperties reads the dataset with ZFS.Get instead of ZFS.Lookup.
	allProperties loadOption = 1 << iota
	// allowDamaged accepts invalid properties and a duplicate uuid.
	allowDamaged
	// allowLocked accepts a volume whose key only an administrator can load.
	allowLocked

	// anyState accepts every volume, and reads all its properties.
	anyState = allProperties | allowDamaged | allowLocked
)

// load reads a volume. It returns fault.NotFound if this driver has no such volume, and
// fault.Precondition if the options do not accept the volume's state. A locked volume with a
// wrapped key counts as usable, because the keyring can unlock it.
func (s *Service) load(ctx context.Context, id volume.ID, options loadOption) (*pool, *record.Volume, error) {
	p, err := s.pool(id.Pool)
	if err != nil {
		return nil, nil, err
	}
	read := s.cfg.ZFS.Lookup
	if options&allProperties != 0 {
		read = s.cfg.ZFS.Get
	}
	d, err := read(ctx, p.Dataset(id.Component))
	if err != nil {
		return nil, nil, wrapZFSError(err, "read volume %s", id)
	}
	r, ours := record.Read(id, d)
	switch strict := options&allowDamaged == 0; {
	case !ours:
		err = record.ForeignDatasetError(id, d)
	case strict && r.Err != nil:
		err = r.Err
	case options&allowLocked == 0 && r.NeedsAdminKey():
		err = r.AdminKeyError()
	case strict:
		err = s.checkUniqueUUID(ctx, r)
	}
	if err != nil {
		return nil, nil, err
	}
	return p, r, nil
}

// loadWithParent reads a volume and its parent dataset. Unlike load, it does not check
// that the volume's uuid is unique.
func (s *Service) loadWithParent(ctx context.Context, id volume.ID) (*record.Volume, zfs.Dataset, error) {
	p, err := s.pool(id.Pool)
	if err != nil {
		return nil, zfs.Dataset{}, err
	}
	d, above, err := s.cfg.ZFS.GetWithParent(ctx, p.Dataset(id.Component))
	if err != nil {
		return nil, zfs.Dataset{}, wrapZFSError(err, "read volume %s", id)
	}
	r, err := record.ParseUsable(id, d)
	return r, above, err
}

// parseVolumeID parses a volume id and checks that its pool is configured.
func (s *Service) parseVolumeID(id string) (volume.ID, error) {
	v, err := volume.ParseID(id)
	if err != nil {
		return v, err
	}
	return v, s.checkPoolOf("volume", v, v.Pool)
}

// checkPoolOf returns an error unless the pool in an id is configured. The error is fault.NotFound
// only for a retired pool. Any other pool might have been dropped by mistake, and NOT_FOUND would
// make the orchestrator forget objects that still exist.
func (s *Service) checkPoolOf(kind string, id fmt.Stringer, pool string) error {
	switch {
	case s.pools[pool] != nil:
		return nil
	case slices.Contains(s.cfg.RetiredPools, pool):
		return fault.New(fault.NotFound, "%s %s does not exist: pool %q is retired", kind, id, pool)
	}
	return fault.New(fault.Unavailable, "cannot find %s %s: pool %q is not configured; add it to pools, or to retiredPools if its data is gone", kind, id, pool)
}
