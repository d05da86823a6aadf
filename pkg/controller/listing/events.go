package listing

import (
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// scope is the part of a cache that is stale. Each value includes the previous ones.
type scope int

const (
	nothing scope = iota
	datasets
	everything
)

// These classes of events mean that the pool may have changed on another host. A read-only import
// posts no history event.
var importClasses = []string{"sysevent.fs.zfs.pool_import", "sysevent.fs.zfs.pool_create", "sysevent.fs.zfs.pool_destroy"}

// staleAfter returns the listings of parent that may be stale after an event. After an unknown
// operation, that is all of them. isOwn reports whether the cache has a snapshot.
func staleAfter(e zfs.Event, parent string, isOwn func(snapshot string) bool) scope {
	dataset, snapshot, isSnapshot := zfs.CutSnapshot(e.Dataset)
	switch {
	case e.Pool != zfs.PoolOf(parent):
		return nothing
	case e.Class != zfs.HistoryEvent:
		if slices.Contains(importClasses, e.Class) {
			return everything
		}
		return nothing
	case slices.Contains([]string{"hold", "release", "bookmark", "remove bookmark"}, e.Operation):
		return nothing
	case e.Dataset == "" || !isSnapshot && (e.Operation == "rename" || e.Operation == "promote"):
		return everything // the event names only one of the datasets that it changes
	case !strings.HasPrefix(dataset+"/", parent+"/"):
		return nothing
	case record.IsAutomatic(e.Dataset) && slices.Contains([]string{"snapshot", "destroy", "defer_destroy"}, e.Operation):
		return nothing
	case isSnapshot:
		if isOwn(e.Dataset) || record.IsHiddenName(snapshot) || strings.HasPrefix(e.Detail, volume.PropPrefix) ||
			!slices.Contains([]string{"snapshot", "destroy", "defer_destroy", "set", "inherit"}, e.Operation) {
			return everything
		}
		return nothing
	case slices.Contains([]string{"create", "clone", "destroy", "set", "inherit"}, e.Operation):
		return datasets
	}
	return everything
}

// affectsTombstones reports whether an event may change what depends on the tombstones below parent.
// A clone of a tombstone's snapshot can be anywhere in the zpool.
func affectsTombstones(e zfs.Event, parent string) bool {
	if e.Class != zfs.HistoryEvent || e.Pool != zfs.PoolOf(parent) {
		return false
	}
	if _, _, isSnapshot := zfs.CutSnapshot(e.Dataset); !isSnapshot && (e.Operation == "clone" || e.Operation == "destroy") {
		return true
	}
	return strings.HasPrefix(e.Dataset, parent+"/"+record.TombstoneDir+"/") || strings.HasPrefix(e.Dataset, parent+"/"+record.TombstonePrefix)
}

// isUnrelated reports whether a snapshot is automatic, or has neither a name nor a property that belongs to Tarn.
func isUnrelated(d zfs.Dataset) bool {
	return record.IsAutomatic(d.Name) || record.IsForeignSnapshot(d) && len(d.OwnPropertyNames(volume.PropPrefix)) == 0
}
