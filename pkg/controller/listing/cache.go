package listing

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// maxAge limits how long a change can go unnoticed if ZFS posts no event for it.
const maxAge = time.Hour

// ZFS lists datasets and snapshots. Package zfs documents the methods.
type ZFS interface {
	Children(ctx context.Context, parent string) ([]zfs.Dataset, error)
	Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error)
}

// Children holds the parsed children of a pool's parent dataset.
type Children struct {
	Volumes    []*record.Volume
	Tombstones []zfs.Dataset
}

// Cache implements ZFS for one parent dataset and the datasets below it. Callers must not change
// the slices, maps and records that it returns.
type Cache struct {
	zfs    ZFS
	parent string

	mu sync.Mutex
	// lastEvent and calls are the arguments of the previous Update.
	lastEvent string
	calls     uint64
	emptied   time.Time
	// The maps are keyed by the listed dataset. They are replaced, never cleared, so that a listing
	// that was running meanwhile ends up in the discarded map.
	children, snapshots map[string][]zfs.Dataset
	parsed              map[string]Children
	keys                map[string]map[string]zfs.KeyState
	// unswept is the next result of TakeTombstoneChanges.
	unswept bool
}

// New returns an empty cache.
func New(z ZFS, parent string) *Cache {
	c := &Cache{zfs: z, parent: parent}
	c.Empty()
	return c
}

// Empty discards all listings.
func (c *Cache) Empty() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.discard(everything)
}

// ForgetDatasets discards the listings of Children.
func (c *Cache) ForgetDatasets() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.discard(datasets)
}

// Update discards the listings that may be stale. queue holds all events that the ZFS module
// still has, and is nil if they are unknown. calls counts the calls that have changed the pool. The
// caller must read both before it lists anything.
func (c *Cache) Update(queue []zfs.Event, calls uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := slices.IndexFunc(queue, func(e zfs.Event) bool { return e.ID == c.lastEvent })
	events, called := queue[seen+1:], calls != c.calls
	// If a call ran but no event was posted, events may not work on this host.
	if seen < 0 || called && len(events) == 0 || time.Since(c.emptied) >= maxAge {
		c.discard(everything)
	}
	if called {
		c.discard(datasets)
	}
	for _, e := range events {
		c.discard(staleAfter(e, c.parent, c.isOwnSnapshot))
		c.unswept = c.unswept || affectsTombstones(e, c.parent)
	}
	if c.calls = calls; len(queue) > 0 {
		c.lastEvent = queue[len(queue)-1].ID
	}
}

// TakeTombstoneChanges reports whether a tombstone or one of its dependents may have changed since
// the previous call.
func (c *Cache) TakeTombstoneChanges() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	changed := c.unswept
	c.unswept = false
	return changed
}

func (c *Cache) discard(what scope) {
	if what >= datasets {
		c.parsed = map[string]Children{}
		c.children, c.keys, c.unswept = map[string][]zfs.Dataset{}, map[string]map[string]zfs.KeyState{}, true
	}
	if what == everything {
		c.snapshots, c.emptied = map[string][]zfs.Dataset{}, time.Now()
	}
}

func (c *Cache) isOwnSnapshot(name string) bool {
	return slices.ContainsFunc(c.snapshots[c.parent], func(d zfs.Dataset) bool { return d.Name == name })
}

// Children implements ZFS.
func (c *Cache) Children(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	return read(c, &c.children, parent, func() ([]zfs.Dataset, error) { return c.zfs.Children(ctx, parent) })
}

// Parsed caches the result of parse until the listing of the children is discarded.
func (c *Cache) Parsed(parse func() (Children, error)) (Children, error) {
	return read(c, &c.parsed, c.parent, parse)
}

// Snapshots implements ZFS, but omits automatic snapshots and those of other tools.
func (c *Cache) Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	return read(c, &c.snapshots, parent, func() ([]zfs.Dataset, error) {
		list, err := c.zfs.Snapshots(ctx, parent)
		return slices.Clone(slices.DeleteFunc(list, isUnrelated)), err // the clone releases the unused memory
	})
}

// KeyStates keeps the result of list for as long as that of Children. Loading or unloading a key
// posts no event, so only the encryption roots are current if cached is true.
func (c *Cache) KeyStates(list func() (map[string]zfs.KeyState, error)) (states map[string]zfs.KeyState, cached bool, err error) {
	cached = true
	states, err = read(c, &c.keys, c.parent, func() (map[string]zfs.KeyState, error) {
		cached = false
		return list()
	})
	return states, cached, err
}

func read[T any](c *Cache, field *map[string]T, parent string, list func() (T, error)) (T, error) {
	c.mu.Lock()
	listings := *field
	found, cached := listings[parent]
	c.mu.Unlock()
	if cached {
		return found, nil
	}
	found, err := list()
	if err != nil {
		return found, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	listings[parent] = found
	return found, nil
}
