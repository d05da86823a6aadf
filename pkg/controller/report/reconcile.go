package report

import (
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// Reconcile describes the state that the last reconcile found. It also contains totals since
// startup. The reconciler caches the result, so reading it never blocks on an unresponsive pool or
// server.
type Reconcile struct {
	// Ended is when the reconcile finished, or zero before the first reconcile. Took is its
	// duration.
	Ended time.Time
	Took  time.Duration
	// Err lists the pools and the servers that cannot be used.
	Err error
	// Pools are in the order of the configuration. A movable pool is omitted while it is absent.
	Pools []Pool
	// OnlyUnusedServersFailed is true if Err names only servers that no volume needs, as on a host without the iSCSI target.
	OnlyUnusedServersFailed bool
	// Unwanted maps each protocol to the number of stray exports that the reconcile failed to
	// remove.
	Unwanted map[string]int
	// Passes counts the reconciles since startup. Failed counts those that returned an error.
	Passes, Failed uint64
	// Repairs counts the repairs since startup, by kind.
	Repairs map[Repair]uint64
	// Lost lists the published volumes whose dataset was destroyed or renamed outside the driver.
	// Only the newest entries are kept.
	Lost []Entry
}

// HasExportErrors reports whether any volume could not be exported.
func (r Reconcile) HasExportErrors() bool {
	return slices.ContainsFunc(r.Pools, func(p Pool) bool {
		return slices.ContainsFunc(p.Volumes, func(v Volume) bool { return v.Trouble != "" })
	})
}

// Repair is a kind of correction that a reconcile makes.
type Repair string

// The kinds of repairs.
const (
	// RepairedExport means that a missing or incomplete export was restored. This is normal
	// after a boot.
	RepairedExport Repair = "export"
	// RemovedExport means that a stray export was removed.
	RemovedExport Repair = "unwanted"
)

// Pool is the state of one pool after a reconcile.
type Pool struct {
	// Name is the pool name used in volume IDs, and Parent is its parent dataset.
	Name, Parent string
	// State is the pool state that zpool(8) reports, such as ONLINE. It is empty if the pool is
	// not imported.
	State string
	// Err is set if the pool is unusable. Every volume then reports the pool's Condition.
	//
	// Unlisted is set if the pool is usable but listing its volumes failed.
	//
	// If either field is set, Volumes, Snapshots and Deleted come from the last successful
	// listing.
	Err, Unlisted error
	// Condition is a problem that affects all volumes of the pool, or nil.
	Condition *volume.Condition
	// UsedBytes and AvailableBytes describe the parent dataset.
	UsedBytes, AvailableBytes int64
	// Volumes is sorted by ID. The entries do not include the used space or the snapshots that
	// other tools created, because a reconcile does not read this data.
	Volumes []Volume
	// Snapshots counts the snapshots of volumes and tombstones, by protocol.
	Snapshots map[string]int
	// Deleted is the number of tombstones, which are deleted volumes whose dataset still exists.
	// It excludes the volumes in the trash.
	Deleted int
	Trash   Trash
	// PostponedRelocks has the IDs of the unused or deleted volumes with the parameter relock whose keys stay
	// loaded, because their KMS is unavailable.
	PostponedRelocks []string
	// TrashWithoutKey has the IDs of the volumes in the trash whose keys could not be unwrapped.
	TrashWithoutKey []string
	// CloseErr is the reason why Tarn cannot keep the host's users out of the parent, or nil.
	CloseErr error
}
