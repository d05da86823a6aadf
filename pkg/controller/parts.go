package controller

import (
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/exchange"
	"github.com/tarn-csi/tarn/pkg/controller/health"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/offer"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/past"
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
)

// Commands and the daemon's other listeners use the parts directly.

// Pools returns the configured pools.
func (s *Service) Pools() *pool.Set { return s.pools }

// Keys returns the part that manages the keys of encrypted volumes.
func (s *Service) Keys() *keyring.Keyring { return s.keys }

// Publisher returns the part that gives nodes access to volumes.
func (s *Service) Publisher() *publish.Publisher { return s.publisher }

// Trash returns the part that keeps deleted volumes.
func (s *Service) Trash() *trash.Bin { return s.bin }

// Past returns the finder of earlier states.
func (s *Service) Past() past.Finder { return s.provisioner.Past() }

// Reclaimer returns the part that deletes volumes.
func (s *Service) Reclaimer() *reclaim.Reclaimer { return s.reclaimer }

// Room returns the part that decides whether Tarn may take space from a pool.
func (s *Service) Room() *room.Guard { return s.guard }

// Provisioner returns the part that creates and changes volumes.
func (s *Service) Provisioner() *provision.Provisioner { return s.provisioner }

// Registry returns the part that gives a volume to a later claim.
func (s *Service) Registry() *reassign.Registry { return s.registry }

// Exchanger returns the part that gives the ID of a volume to its replacement.
func (s *Service) Exchanger() *exchange.Exchanger { return s.exchanger }

// Advisor returns the part that describes the pools to routers.
func (s *Service) Advisor() *offer.Advisor { return s.advisor }

// Snapshots returns the part that manages snapshots and groups.
func (s *Service) Snapshots() *snapshot.Store { return s.snapshots }

// Reverter returns the part that rolls volumes back.
func (s *Service) Reverter() *rollback.Reverter { return s.reverter }

// Scheduler returns the part that takes and expires scheduled snapshots.
func (s *Service) Scheduler() *schedule.Scheduler { return s.scheduler }

// Observer returns the part that reports volumes and their conditions.
func (s *Service) Observer() *health.Observer { return s.observer }

// Reconciler returns the part that makes the kernel match the stored publications.
func (s *Service) Reconciler() *reconcile.Reconciler { return s.reconciler }

// Mover returns the part that drains pools and reports them to the directory.
func (s *Service) Mover() *move.Mover { return s.mover }

// NewFinder builds the part that finds orphans. node is nil unless the host is also a node.
func (s *Service) NewFinder(node orphan.NodeState) *orphan.Finder {
	cfg := orphan.Config{Exporters: s.cfg.Exporters, ZFS: s.cfg.ZFS, NodeState: node, Operation: s.cfg.Operation}
	return orphan.New(cfg, s.pools, s.publisher, s.destroyer, s.observer)
}

// NewAdopter builds the part that turns existing datasets into volumes.
func (s *Service) NewAdopter(devices adopt.Devices) *adopt.Adopter {
	cfg := adopt.Config{Driver: s.cfg.Driver, Exporters: s.cfg.Exporters, ZFS: s.cfg.ZFS, Host: s.cfg.Host, BackupTargets: s.cfg.BackupTargets, Devices: devices}
	return adopt.New(cfg, s.pools, s.rules, s.keys, s.publisher, s.destroyer, s.guard)
}
