package orphan

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Orphan is a resource on the storage host that belongs to no volume.
type Orphan struct {
	Kind string `json:"kind"`
	// Name is a dataset, a target's name, or the UUID of a volume.
	Name string `json:"name"`
	// Bytes estimates the space that removing the orphan would free.
	Bytes int64 `json:"bytes"`
	// Removal states whether the orphan can be removed. Its value is a constant such as RemovalYes.
	Removal string `json:"removal"`
	// Why describes the orphan and any manual action that it needs.
	Why string `json:"why"`

	pool *pool.Pool
	// uuid, protocol and source are set if the orphan is an export. volume is set if the orphan is
	// an unfinished copy or an ephemeral volume.
	uuid, protocol, source string
	volume                 volume.ID
}

// The kinds of orphans.
const (
	KindDataset   = "dataset"
	KindCopy      = "copy"
	KindTombstone = "tombstone"
	KindSnapshots = "snapshots"
	KindExport    = "export"
	KindTarget    = "target"
	KindSession   = "session"
	KindStage     = "stage"
	KindPod       = "ephemeral"
)

// Values of Orphan.Removal.
const (
	// RemovalYes marks an orphan that can be removed while the daemon runs.
	RemovalYes = "yes"
	// RemovalStopped marks an orphan that can be removed only while the daemon is stopped.
	RemovalStopped = "stopped"
	// RemovalKept marks an orphan that may still be needed. Remove skips it.
	RemovalKept = "kept"
	// RemovalForeign marks an orphan that this driver did not create and never removes.
	RemovalForeign = "foreign"
)

// List returns the resources that do not belong to any volume in the configured pools. It is safe
// to call while the daemon is running.
//
// If a pool cannot be read, List returns an error for that pool. It then reports no orphaned
// exports, because an export could belong to a volume in the unreadable pool.
func (f *Finder) List(ctx context.Context) ([]Orphan, error) {
	// Read the exports and the node state first, and the volumes afterwards. In the opposite
	// order, the export of a volume that is created in between would look like an orphan. UUIDs
	// are never reused, so an export without a volume cannot become valid again.
	exports, err := f.listExports(ctx)
	errs := []error{err}
	all := []Orphan{}
	complete := err == nil
	usage, err := f.readNodeUsage(ctx)
	errs = append(errs, err)
	uuids, ids := map[string]bool{}, map[string]bool{}
	for _, p := range f.pools.All() {
		list, err := f.poolOrphans(ctx, p, uuids, ids)
		all, errs = append(all, list...), append(errs, err)
		complete = complete && err == nil
	}
	if complete {
		list, err := f.exportOrphans(ctx, exports, uuids)
		all, errs = append(all, list...), append(errs, err)
		all = append(all, usage.orphans(f.pools, uuids, ids)...)
		list, err = f.podOrphans(ctx, usage)
		all, errs = append(all, list...), append(errs, err)
	}
	others, err := f.otherExports(ctx)
	all, errs = append(all, others...), append(errs, err)
	slices.SortStableFunc(all, func(a, b Orphan) int {
		return strings.Compare(a.Kind+"\x00"+a.Name, b.Kind+"\x00"+b.Name)
	})
	return all, errors.Join(errs...)
}
