package controller

import (
	"context"
	"net/netip"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/health"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/reconcile"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/kms"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Config holds the settings and dependencies of a Service.
type Config struct {
	// Driver is the driver name. It is stored on each parent dataset to mark ownership.
	Driver string
	Pools  []pool.Config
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

	ZFS     pool.ZFS
	Host    pool.Host
	Secrets publish.SecretStore
	// Movable is nil unless pools can move between hosts. If it is set, a pool that is not
	// imported is not an error. The exports of such a pool are removed after StaleAfter.
	Movable    pool.MovableHost
	StaleAfter time.Duration
	// KMS wraps the keys of encrypted volumes. Run polls the clients, and the caller closes them.
	KMS kms.Clients
	// Devices is only used by Adopt.
	Devices adopt.Devices
	// NodeState is only used by Orphans. It is nil unless the host is also a node.
	NodeState orphan.NodeState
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
	Instance pool.Instance
	// Passive is true if the service only inspects the pools, possibly while another driver
	// process is using them. A passive service needs no MasterKey.
	Passive bool
	Log     logrus.FieldLogger
}

// Service serves the volumes of every configured pool.
type Service struct {
	cfg         Config
	pools       *pool.Set
	rules       class.Rules
	adopter     *adopt.Adopter
	finder      *orphan.Finder
	mover       *move.Mover
	reconciler  *reconcile.Reconciler
	observer    *health.Observer
	provisioner *provision.Provisioner
	snapshots   *snapshot.Store
	reclaimer   *reclaim.Reclaimer
	publisher   *publish.Publisher
	keys        *keyring.Keyring
}

// New returns a service. It does not access the pools.
func New(cfg Config) (*Service, error) {
	s := &Service{cfg: cfg}
	heartbeat := reconcile.NewHeartbeat(cfg.Operation)
	var err error
	s.pools, err = pool.NewSet(cfg.Pools, pool.Options{
		Driver: cfg.Driver, RetiredPools: cfg.RetiredPools, ZFS: cfg.ZFS, Host: cfg.Host, Movable: cfg.Movable,
		MountsVolumes: cfg.Exporters[volume.NFS] != nil, Operation: cfg.Operation, LockDir: cfg.LockDir, Instance: cfg.Instance,
		Heartbeat: heartbeat, Log: cfg.Log,
		// These calls point upwards, to a part that does not exist yet.
		OnOpen: func(ctx context.Context, p *pool.Pool, parent zfs.Dataset) {
			s.publisher.AdmitMasterKey(ctx, p, parent)
		},
		LiveClients: func(ctx context.Context) ([]netip.Addr, error) { return s.publisher.LiveClients(ctx) },
	})
	if err != nil {
		return nil, err
	}
	for _, p := range s.pools.All() {
		if p.CHAP == chap.Derived && cfg.MasterKey == nil && cfg.Exporters[volume.ISCSI] != nil && !cfg.Passive && !cfg.ManagedKey {
			return nil, fault.New(fault.Invalid, "pool %q uses derived CHAP passwords, but no master key is configured", p.Name)
		}
	}

	s.keys = keyring.New(keyring.Config{ZFS: cfg.ZFS, KMS: cfg.KMS, Operation: cfg.Operation, LockDir: cfg.LockDir, Log: cfg.Log}, s.pools)
	s.publisher = publish.New(publish.Config{Pools: cfg.Pools, Naming: cfg.Naming, MasterKey: cfg.MasterKey, ManagedKey: cfg.ManagedKey, NodeNetworks: cfg.NodeNetworks, Exporters: cfg.Exporters, ZFS: cfg.ZFS, Host: cfg.Host, Secrets: cfg.Secrets, Log: cfg.Log}, s.pools, s.keys)
	s.rules = class.NewRules(s.pools.Names(), s.publisher.Protocols(), cfg.DefaultProtocol)
	s.reclaimer = reclaim.New(reclaim.Config{ZFS: cfg.ZFS, Host: cfg.Host, DeleteForeignSnapshots: cfg.DeleteForeignSnapshots, Operation: cfg.Operation, ReconcileInterval: cfg.ReconcileInterval, Log: cfg.Log}, s.pools, s.keys, s.publisher)
	s.snapshots = snapshot.New(snapshot.Config{ZFS: cfg.ZFS}, s.pools, s.reclaimer)
	s.provisioner = provision.New(provision.Config{ZFS: cfg.ZFS, Host: cfg.Host, Movable: cfg.Movable, KMS: cfg.KMS, Operation: cfg.Operation, Log: cfg.Log}, s.pools, s.rules, s.keys, s.reclaimer, s.snapshots)
	s.observer = health.New(health.Config{Naming: cfg.Naming, Exporters: cfg.Exporters, ZFS: cfg.ZFS, Host: cfg.Host}, s.pools, s.keys, s.publisher)
	s.reconciler = reconcile.New(reconcile.Config{Exporters: cfg.Exporters, ZFS: cfg.ZFS, Host: cfg.Host, Movable: cfg.Movable, StaleAfter: cfg.StaleAfter, KMS: cfg.KMS, Operation: cfg.Operation, ReconcileInterval: cfg.ReconcileInterval, Log: cfg.Log}, s.pools, s.keys, s.publisher, s.reclaimer, s.observer, heartbeat)
	s.mover = move.New(move.Config{Exporters: cfg.Exporters, Host: cfg.Host, Movable: cfg.Movable, Operation: cfg.Operation, Log: cfg.Log}, s.pools, s.keys, s.publisher)
	s.finder = orphan.New(orphan.Config{Naming: cfg.Naming, Exporters: cfg.Exporters, ZFS: cfg.ZFS, NodeState: cfg.NodeState, Operation: cfg.Operation}, s.pools, s.publisher, s.reclaimer, s.observer)
	s.adopter = adopt.New(adopt.Config{Driver: cfg.Driver, Exporters: cfg.Exporters, ZFS: cfg.ZFS, Host: cfg.Host, Devices: cfg.Devices}, s.pools, s.rules, s.keys, s.publisher, s.reclaimer)
	if cfg.ManagedKey && cfg.MasterKey != nil {
		s.publisher.SetMasterKey(cfg.MasterKey)
	}
	return s, nil
}

// Pools returns the configured pools.
func (s *Service) Pools() *pool.Set { return s.pools }

// Keys returns the part that loads, unloads, checks and rotates the keys of encrypted volumes.
func (s *Service) Keys() *keyring.Keyring { return s.keys }

// Publisher returns the part that gives nodes access to volumes, and revokes it.
func (s *Service) Publisher() *publish.Publisher { return s.publisher }

// Reclaimer returns the part that deletes volumes, and frees their space when nothing needs it any more.
func (s *Service) Reclaimer() *reclaim.Reclaimer { return s.reclaimer }

// Observer returns the part that reports volumes and their conditions.
func (s *Service) Observer() *health.Observer { return s.observer }

// Reconciler returns the part that makes the kernel's exports, mounts and keys match the stored publications.
func (s *Service) Reconciler() *reconcile.Reconciler { return s.reconciler }

// Provisioner returns the part that creates, clones, copies, expands and modifies volumes.
func (s *Service) Provisioner() *provision.Provisioner { return s.provisioner }

// Mover returns the part that drains a pool for a move, and reports the pools to the directory.
func (s *Service) Mover() *move.Mover { return s.mover }

// Finder returns the part that finds and removes what belongs to no volume, and lists the volumes that can be recovered.
func (s *Service) Finder() *orphan.Finder { return s.finder }

// Adopter returns the part that turns an existing dataset into a volume.
func (s *Service) Adopter() *adopt.Adopter { return s.adopter }

// Close releases the locks of the pools.
func (s *Service) Close() error { return s.pools.Close() }

// Drain waits for running operations. It interrupts copies, which resume when the request is
// retried.
func (s *Service) Drain(ctx context.Context) error {
	s.provisioner.Stop()
	return s.pools.Wait(ctx)
}
