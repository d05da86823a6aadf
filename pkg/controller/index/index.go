package index

import (
	"maps"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Index caches a pool's snapshots, tombstones (deleted volumes) and clone relations, so that
// no RPC has to scan the pool. Each reconcile reloads the index, and RPCs update it between
// reconciles. The index can be out of date, so callers confirm each lookup with one read
// from ZFS.
type Index struct {
	mu sync.Mutex
	// loaded is false until the pool's snapshots were read once. expected is not nil while a
	// reconcile is reading them for the first time.
	loaded    bool
	expected  chan struct{}
	snapshots trackedMap[volume.SnapshotID, Location]
	// names maps the orchestrator's snapshot names to IDs. It excludes group members.
	names trackedMap[string, volume.SnapshotID]
	// tombstones holds the deleted volumes by their IndexKey. origins leads from the UUID of a
	// linked clone to the UUID of its source volume. A deleted clone appears in both maps.
	tombstones trackedMap[string, *record.Volume]
	origins    trackedMap[string, string]
	// copies is the set of volumes that were created from a snapshot or another volume.
	// CreateVolume uses the set to recognize a retried request, and so avoids cloning or copying
	// twice.
	copies trackedMap[volume.ID, bool]
	// incoming holds the volumes that have an unfinished copy.
	incoming trackedMap[volume.ID, bool]
	// claims is keyed by the dataset of a volume or a tombstone.
	claims trackedMap[string, Claim]
	// copying holds the cancel functions of running copies.
	copying map[volume.ID]func()
	// deferred holds the UUIDs of hidden snapshots marked for deferred destroy.
	deferred map[string]bool
}

// Location identifies the dataset and the group that a snapshot belongs to.
type Location struct {
	// Dataset is the name of the volume or tombstone.
	Dataset string
	// UUID identifies the snapshot's volume. It is that volume's IndexKey.
	UUID string
	// Group is the component of the group snapshot's ID. It is empty if the snapshot is not in a
	// group.
	Group string
	// Replicated is true for the snapshot of a tombstone if a restored volume has it too.
	Replicated bool
}

// contents holds the index entries built from a listing.
type contents struct {
	snapshots  map[volume.SnapshotID]Location
	names      map[string]volume.SnapshotID
	tombstones map[string]*record.Volume
	origins    map[string]string
	copies     map[volume.ID]bool
	incoming   map[volume.ID]bool
	claims     map[string]Claim
}

// Begin starts tracking changes. Call it before listing the pool.
func (x *Index) Begin() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.snapshots.begin()
	x.names.begin()
	x.tombstones.begin()
	x.origins.begin()
	x.copies.begin()
	x.incoming.begin()
	x.claims.begin()
}

// Load replaces the contents of the index with a listing, and returns the listing's hidden
// snapshots. Entries that have changed since the call to Begin are preserved.
func (x *Index) Load(layout record.Layout, l Listing) []record.HiddenSnapshot {
	c, hidden := l.classify(layout)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.snapshots.replace(c.snapshots)
	x.names.replace(c.names)
	x.tombstones.replace(c.tombstones)
	x.origins.replace(c.origins)
	x.copies.replace(c.copies)
	x.incoming.replace(c.incoming)
	x.claims.replace(c.claims)
	x.loaded = true
	return hidden
}

// Preload is like Load for a listing that lacks the snapshots, so that calls can use the tombstones
// and clones early. It does nothing if the index is loaded.
func (x *Index) Preload(layout record.Layout, l Listing) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.loaded {
		return
	}
	c, _ := l.classify(layout)
	x.tombstones.merge(c.tombstones)
	x.origins.merge(c.origins)
	x.copies.merge(c.copies)
	x.incoming.merge(c.incoming)
	x.claims.merge(c.claims)
}

// Reset makes lookups fail until the next load.
func (x *Index) Reset() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.loaded, x.names.entries = false, nil
}

// Snapshot returns the cached location of a snapshot, if any. It returns fault.Unavailable
// until the index is loaded.
func (x *Index) Snapshot(pool string, id volume.SnapshotID) (Location, bool, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.loaded {
		return Location{}, false, notLoadedError(pool)
	}
	at, ok := x.snapshots.entries[id]
	return at, ok, nil
}

func notLoadedError(pool string) error {
	return fault.New(fault.Unavailable, "pool %q: its snapshots have not been read yet", pool)
}

// SnapshotsByDataset counts the indexed snapshots of each dataset.
func (x *Index) SnapshotsByDataset() map[string]int {
	x.mu.Lock()
	defer x.mu.Unlock()
	counts := map[string]int{}
	for _, at := range x.snapshots.entries {
		counts[at.Dataset]++
	}
	return counts
}

// ListTombstones returns all tombstones, including those in the trash, in any order. The caller may
// change the slice, but not the records.
func (x *Index) ListTombstones() []*record.Volume {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Collect(maps.Values(x.tombstones.entries))
}

// SnapshotByName returns the snapshot whose ID has the given component. It ignores group members.
func (x *Index) SnapshotByName(component string) (volume.SnapshotID, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	id, ok := x.names.entries[component]
	return id, ok
}

// Members returns the snapshots of a group. It returns fault.Unavailable until the index is
// loaded.
func (x *Index) Members(pool, group string) (map[volume.SnapshotID]Location, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.loaded {
		return nil, notLoadedError(pool)
	}
	found := map[volume.SnapshotID]Location{}
	for id, at := range x.snapshots.entries {
		if at.Group == group {
			found[id] = at
		}
	}
	return found, nil
}

// AddSnapshot records a snapshot, or replaces its location.
func (x *Index) AddSnapshot(id volume.SnapshotID, at Location) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.snapshots.set(id, at)
	if at.Group == "" {
		x.names.set(id.Component, id)
	}
}

// DropSnapshot records that a snapshot no longer exists, which frees its name.
func (x *Index) DropSnapshot(id volume.SnapshotID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.snapshots.drop(id)
	if x.names.entries[id.Component] == id {
		x.names.drop(id.Component)
	}
}

// AddClone records a linked clone.
func (x *Index) AddClone(id volume.ID, uuid, origin string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.origins.set(uuid, origin)
	x.copies.set(id, true)
}

// BeginCopy records a running copy and the function that cancels it.
func (x *Index) BeginCopy(id volume.ID, cancel func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.copying == nil {
		x.copying = map[volume.ID]func(){}
	}
	x.copying[id] = cancel
	x.incoming.set(id, true)
}

// EndCopy records that a copy has stopped. Its data may remain in IncomingDir.
func (x *Index) EndCopy(id volume.ID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.copying, id)
	x.incoming.markChanged(id)
}

// CancelCopy cancels the running copy for a volume, if any.
func (x *Index) CancelCopy(id volume.ID) {
	x.mu.Lock()
	cancel := x.copying[id]
	x.mu.Unlock()
	if cancel != nil {
		cancel()
	}
}

// DropCopy records that an unfinished copy was destroyed.
func (x *Index) DropCopy(id volume.ID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.incoming.drop(id)
}

// CompleteCopy records that a copy has become a volume.
func (x *Index) CompleteCopy(id volume.ID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.incoming.drop(id)
	x.copies.set(id, true)
}

// MayHaveCopy reports whether an unfinished copy may exist for a volume.
func (x *Index) MayHaveCopy(id volume.ID) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return !x.loaded || x.incoming.entries[id] || x.copying[id] != nil
}

// IsNeededByCopy reports whether a snapshot of that name may be needed by a copy.
func (x *Index) IsNeededByCopy(name string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for id := range x.incoming.entries {
		if record.CopyName(id) == name {
			return true
		}
	}
	for id := range x.copying {
		if record.CopyName(id) == name {
			return true
		}
	}
	return !x.loaded
}

// CurrentDataset returns the current dataset name of a volume. If the volume has been deleted, that
// is the name of its tombstone. Otherwise it is the name in was.
func (x *Index) CurrentDataset(uuid, was string) string {
	x.mu.Lock()
	defer x.mu.Unlock()
	if r := x.tombstones.entries[uuid]; r != nil {
		return r.Dataset.Name
	}
	return was
}

// IsCopy reports whether a volume was created from a snapshot or another volume.
func (x *Index) IsCopy(id volume.ID) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.copies.entries[id]
}

// AddTombstone records that a volume was renamed to the tombstone r, and updates the
// locations of its snapshots.
func (x *Index) AddTombstone(from string, r *record.Volume) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.moveSnapshots(from, r.Dataset.Name, r.IndexKey())
	x.moveClaim(from, r.Dataset.Name, r)
	x.tombstones.set(r.IndexKey(), r)
	x.copies.drop(r.ID)
}

// RestoreTombstone records that the tombstone r was renamed to a volume.
func (x *Index) RestoreTombstone(r *record.Volume, to string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.moveSnapshots(r.Dataset.Name, to, r.IndexKey())
	x.moveClaim(r.Dataset.Name, to, r)
	x.tombstones.drop(r.IndexKey())
	// A listing that runs during the rename can miss both the old and the new name.
	x.origins.markChanged(r.IndexKey())
	if r.Source != (record.Source{}) {
		x.copies.set(r.ID, true)
	}
}

// UnmarkTombstone records that r is now an ordinary tombstone, outside the trash.
func (x *Index) UnmarkTombstone(r record.Volume) {
	x.mu.Lock()
	defer x.mu.Unlock()
	r.Trash = nil
	x.tombstones.set(r.IndexKey(), &r)
}

// moveSnapshots updates the snapshots of a renamed dataset. The caller must hold x.mu.
func (x *Index) moveSnapshots(from, to, key string) {
	for id, at := range x.snapshots.entries {
		if at.Dataset == from {
			at.Dataset, at.UUID = to, key
			x.snapshots.set(id, at)
		}
	}
}

// RemoveVolume removes a destroyed volume. It returns the UUID of the source if the volume
// was a linked clone, and otherwise "".
func (x *Index) RemoveVolume(r *record.Volume) string {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.copies.drop(r.ID)
	x.claims.drop(r.Dataset.Name)
	return x.remove(r.IndexKey())
}

// RemoveTombstone removes a destroyed tombstone from the index, and returns the same result
// as RemoveVolume. It does not change x.copies, because a new volume may have reused the
// volume ID.
func (x *Index) RemoveTombstone(key string) string {
	x.mu.Lock()
	defer x.mu.Unlock()
	if r := x.tombstones.entries[key]; r != nil {
		x.claims.drop(r.Dataset.Name)
	}
	return x.remove(key)
}

// remove deletes the entries of the volume with the given key. If the volume was a linked
// clone, remove returns the UUID of its source. The caller must hold x.mu.
func (x *Index) remove(key string) string {
	origin := x.origins.entries[key]
	x.tombstones.drop(key)
	x.origins.drop(key)
	return origin
}

// UnusedTombstone returns the tombstone with the given UUID. The boolean is true only if the
// tombstone exists outside the trash and the index contains no snapshot or clone of it.
func (x *Index) UnusedTombstone(uuid string) (*record.Volume, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	r, ok := x.tombstones.entries[uuid]
	return r, ok && r.Trash == nil && !x.hasDependents(uuid)
}

// UnusedTombstones returns the tombstones for which UnusedTombstone returns true. The result maps
// each tombstone's IndexKey to its dataset name.
func (x *Index) UnusedTombstones() map[string]string {
	x.mu.Lock()
	defer x.mu.Unlock()
	free := map[string]string{}
	for key, r := range x.tombstones.entries {
		if r.Trash == nil && !x.hasDependents(key) {
			free[key] = r.Dataset.Name
		}
	}
	return free
}

// HasDependents reports whether the index has snapshots or clones of a volume.
func (x *Index) HasDependents(uuid string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.hasDependents(uuid)
}

// hasDependents is HasDependents for a caller that holds x.mu.
func (x *Index) hasDependents(uuid string) bool {
	for _, at := range x.snapshots.entries {
		if at.UUID == uuid {
			return true
		}
	}
	for _, origin := range x.origins.entries {
		if origin == uuid {
			return true
		}
	}
	return false
}

// IsClone reports whether a volume or a tombstone is a linked clone.
func (x *Index) IsClone(uuid string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	_, ok := x.origins.entries[uuid]
	return ok
}

// IsDeferred reports whether a hidden snapshot is marked for deferred destroy.
func (x *Index) IsDeferred(uuid string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.deferred[uuid]
}

// MarkDeferred records that a hidden snapshot is marked for deferred destroy.
func (x *Index) MarkDeferred(uuid string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.deferred == nil {
		x.deferred = map[string]bool{}
	}
	x.deferred[uuid] = true
}

// PruneDeferred removes the entries of hidden snapshots that are no longer listed.
func (x *Index) PruneDeferred(listed map[string]bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for uuid := range x.deferred {
		if !listed[uuid] {
			delete(x.deferred, uuid)
		}
	}
}
