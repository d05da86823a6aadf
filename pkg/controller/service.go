package controller

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/exchange"
	"github.com/tarn-csi/tarn/pkg/controller/health"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/localaccess"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/offer"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/reconcile"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/controller/schedule"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/controller/writeback"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Config holds the settings and dependencies of a Service.
type Config struct {
	// Driver is the driver name. It is stored on each parent dataset to mark ownership.
	Driver string
	Pools  []pool.Config
	// RetiredPools names former pools, whose volumes count as deleted.
	RetiredPools []string
	// MasterKey is the key from which CHAP passwords are derived. A command that publishes nothing
	// needs none.
	MasterKey chap.Key
	// ManagedKey means that the master key arrives later, through Publisher.SetMasterKey, so
	// MasterKey may be nil. Each pool records the fingerprint of that key before using the key.
	ManagedKey bool
	// NodeNetworks restricts node addresses; empty allows all.
	NodeNetworks []netip.Prefix
	// Exporters is keyed by protocol. A protocol without an exporter is disabled.
	Exporters map[string]export.Exporter
	// Local is nil if the host offers no local access.
	Local *localaccess.Local
	// DefaultProtocol is used if a request does not determine the protocol. An empty value means
	// the first of volume.Protocols.
	DefaultProtocol string

	ZFS  pool.ZFS
	Host pool.Host
	// Events lets an idle reconcile skip its listings. It can be nil.
	Events  reconcile.EventSource
	Secrets publish.SecretStore
	// Replicates is true if other hosts may send pools to this one.
	Replicates bool
	// Movable is nil unless pools can move between hosts. If it is set, a pool that is not
	// imported is not an error. The exports of such a pool are removed after StaleAfter.
	Movable    pool.MovableHost
	StaleAfter time.Duration
	// IsNFSStarting reports whether a failover is still starting the NFS server. It can be nil.
	IsNFSStarting func() bool
	// KMS wraps the keys of encrypted volumes. Run polls the clients, and the caller closes them.
	KMS kms.Clients
	// BackupTargets names the targets that the parameter backup can select.
	BackupTargets []string
	// DeleteForeignSnapshots allows the driver to destroy snapshots that other tools created.
	// The driver does so only if the volume has been deleted and nothing else depends on it.
	DeleteForeignSnapshots bool
	// KeepDeleted is that of trash.Config.
	KeepDeleted time.Duration
	// CloseParent is that of pool.Options.
	CloseParent func(ctx context.Context, dir string) error
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
	// ReconcileInterval is the pause after a successful reconcile.
	ReconcileInterval time.Duration
	// LockDir holds one lock file per parent dataset.
	LockDir string
	// Instance can be nil if no other driver process runs on the host.
	Instance pool.Instance
	Log      logrus.FieldLogger
}

// Service builds the parts of the controller and forwards the CSI calls to them.
type Service struct {
	cfg   Config
	rules class.Rules

	// Each part uses only the parts that precede it.
	pools       *pool.Set
	keys        *keyring.Keyring
	publisher   *publish.Publisher
	destroyer   *destroy.Destroyer
	guard       *room.Guard
	bin         *trash.Bin
	reclaimer   *reclaim.Reclaimer
	snapshots   *snapshot.Store
	provisioner *provision.Provisioner
	registry    *reassign.Registry
	exchanger   *exchange.Exchanger
	advisor     *offer.Advisor
	reverter    *rollback.Reverter
	scheduler   *schedule.Scheduler
	observer    *health.Observer
	reconciler  *reconcile.Reconciler
	mover       *move.Mover
}

// New returns a service. It does not access the pools.
func New(cfg Config) (*Service, error) {
	s := &Service{cfg: cfg}
	heartbeat := reconcile.NewHeartbeat(cfg.Operation)
	var err error
	if s.pools, err = s.newPools(heartbeat); err != nil {
		return nil, err
	}
	s.keys = keyring.New(keyring.Config{
		ZFS: cfg.ZFS, KMS: cfg.KMS, Operation: cfg.Operation, LockDir: cfg.LockDir, Log: cfg.Log,
	}, s.pools)
	s.publisher = publish.New(publish.Config{
		MasterKey: cfg.MasterKey, ManagedKey: cfg.ManagedKey, Secrets: cfg.Secrets, NodeNetworks: cfg.NodeNetworks,
		Exporters: cfg.Exporters, Local: cfg.Local, ZFS: cfg.ZFS, Host: cfg.Host, Log: cfg.Log,
	}, s.pools, s.keys)
	s.rules = class.NewRules(s.pools.Names(), s.publisher.Protocols(), cfg.DefaultProtocol)
	s.destroyer = destroy.New(destroy.Config{
		ZFS: cfg.ZFS, DeleteForeignSnapshots: cfg.DeleteForeignSnapshots, Operation: cfg.Operation, Log: cfg.Log,
	}, s.pools, s.keys)
	s.guard = room.New(room.Config{ZFS: cfg.ZFS, Host: cfg.Host, Operation: cfg.Operation, Log: cfg.Log}, s.pools)
	s.bin = trash.New(trash.Config{
		ZFS: cfg.ZFS, DeleteForeignSnapshots: cfg.DeleteForeignSnapshots, KeepDeleted: cfg.KeepDeleted, ReconcileInterval: cfg.ReconcileInterval, Log: cfg.Log,
	}, s.pools, s.keys, s.destroyer, s.guard)
	s.guard.SetTrash(s.bin)
	s.reclaimer = reclaim.New(reclaim.Config{ZFS: cfg.ZFS, Log: cfg.Log}, s.pools, s.publisher, s.destroyer, s.bin, s.guard)
	s.snapshots = snapshot.New(snapshot.Config{ZFS: cfg.ZFS}, s.pools, s.destroyer, s.guard)
	if cfg.Local != nil {
		cfg.Local.Saver = writeback.Saver{ZFS: cfg.ZFS, Pools: s.pools, Room: s.guard}
	}
	s.provisioner = provision.New(provision.Config{
		ZFS: cfg.ZFS, Host: cfg.Host, Movable: cfg.Movable, KMS: cfg.KMS, BackupTargets: cfg.BackupTargets, Operation: cfg.Operation, Log: cfg.Log,
		ResizeExport: s.publisher.ResizeExport,
	}, s.pools, s.rules, s.keys, s.destroyer, s.bin, s.snapshots, s.guard)
	s.registry = reassign.New(cfg.ZFS, s.pools, s.rules, s.publisher, s.destroyer, s.bin, s.provisioner)
	s.exchanger = exchange.New(exchange.Config{ZFS: cfg.ZFS, Pools: s.pools, Publisher: s.publisher, Destroyer: s.destroyer, Bin: s.bin, Provisioner: s.provisioner})
	s.advisor = offer.New(offer.Config{ZFS: cfg.ZFS, KMS: cfg.KMS, BackupTargets: cfg.BackupTargets, Log: cfg.Log}, s.pools, s.publisher, s.guard)
	s.reverter = rollback.New(rollback.Config{Exporters: cfg.Exporters, Local: cfg.Local, ZFS: cfg.ZFS, Host: cfg.Host}, s.pools, s.keys)
	s.scheduler = schedule.New(schedule.Config{ZFS: cfg.ZFS, Room: s.guard, Log: cfg.Log}, s.pools)
	s.observer = health.New(health.Config{Exporters: cfg.Exporters, ZFS: cfg.ZFS, Host: cfg.Host}, s.pools, s.keys, s.publisher)
	s.reconciler = reconcile.New(reconcile.Config{
		Exporters: cfg.Exporters, ZFS: cfg.ZFS, Host: cfg.Host, Movable: cfg.Movable, StaleAfter: cfg.StaleAfter,
		Events: cfg.Events, KMS: cfg.KMS, Operation: cfg.Operation, ReconcileInterval: cfg.ReconcileInterval, Log: cfg.Log,
		FinishRollbacks: s.reverter.Finish, FinishExchange: s.exchanger.Finish, IsNFSStarting: cfg.IsNFSStarting,
	}, s.pools, s.keys, s.publisher, s.bin, s.reclaimer, s.observer, heartbeat)
	s.mover = move.New(move.Config{
		Exporters: cfg.Exporters, Host: cfg.Host, Movable: cfg.Movable, Operation: cfg.Operation, Log: cfg.Log,
	}, s.pools, s.keys, s.publisher)
	return s, nil
}

func (s *Service) newPools(heartbeat *op.Heartbeat) (*pool.Set, error) {
	cfg := s.cfg
	isEnabled := func(protocol string) bool { return cfg.Exporters[protocol] != nil }
	return pool.NewSet(cfg.Pools, pool.Options{
		Driver: cfg.Driver, RetiredPools: cfg.RetiredPools, ZFS: cfg.ZFS, Host: cfg.Host, Movable: cfg.Movable, Replicates: cfg.Replicates,
		Operation: cfg.Operation, LockDir: cfg.LockDir, Instance: cfg.Instance, Heartbeat: heartbeat, Log: cfg.Log,
		MountsVolumes: slices.ContainsFunc(volume.Filesystem.Protocols(), isEnabled), CheckResize: cfg.Local.CheckResize, CloseParent: cfg.CloseParent,
		// The publisher is built after the pools, so these functions look it up when they run.
		OnOpen: func(ctx context.Context, p *pool.Pool, parent zfs.Dataset) {
			s.publisher.AdmitMasterKey(ctx, p, parent)
		},
		LiveClients: func(ctx context.Context) ([]netip.Addr, error) { return s.publisher.LiveClients(ctx) },
	})
}

// Close releases the locks of the pools.
func (s *Service) Close() error { return s.pools.Close() }

// Shutdown waits for running operations. It interrupts copies, which resume when the request is
// retried.
func (s *Service) Shutdown(ctx context.Context) error {
	s.provisioner.Stop()
	return s.pools.Wait(ctx)
}
