// Package follow keeps a node's table of pool locations. The table passes each change to the
// iSCSI and NFS code, and survives a restart of the daemon. It never passes on the location of
// another pool with the same name while volumes are staged.
package follow

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// entry records where a pool is served over one protocol.
type entry struct {
	directory.Key
	Location directory.Location `json:"location"`
	// Published holds the addresses from the latest publish context. They are a fallback: the
	// volumes use them only while isReported is false.
	Published []netip.AddrPort `json:"published,omitempty"`
	// WasReported is true if isReported was true for any earlier Location. The current Location
	// is not enough, because it has no addresses if two hosts claim the pool during a move. The
	// volumes must not fall back to the outdated Published addresses in that case.
	WasReported bool `json:"wasReported,omitempty"`
	// HasFailover is true if the pool's latest reports had that flag.
	HasFailover bool `json:"failover,omitempty"`
	// isRefused is true while a host serves a stale import or another pool of this name, and the pinned pool is not located.
	isRefused bool
}

// isReported reports whether a directory has ever located the pool or declared it unserved.
func (e entry) isReported() bool {
	return e.WasReported || e.Location.Status == directory.Nowhere || len(e.Location.Report.Addresses) > 0
}

// addresses returns the addresses that the pool's volumes must use.
func (e entry) addresses() ([]netip.AddrPort, error) {
	if !e.isReported() {
		return e.Published, nil
	}
	var list []netip.AddrPort
	for _, text := range e.Location.Report.Addresses {
		a, err := netip.ParseAddrPort(text)
		if err != nil {
			return nil, fmt.Errorf("the directory reports the invalid address %q", volume.Printable(text))
		}
		list = append(list, a)
	}
	return list, nil
}

// Table holds the location of each pool. It is safe for concurrent use.
type Table struct {
	// IsStaged reports whether the node has a staged volume of a pool. Set it before the first Apply.
	IsStaged func(ctx context.Context, pool string) (bool, error)

	path      string
	followers map[string]attach.Follower
	log       logrus.FieldLogger
	// heard is closed by the first Apply, which runs once every directory has answered or failed.
	heard     chan struct{}
	heardOnce sync.Once
	// snapshot lets metrics read the locations while a follower is busy.
	snapshot atomic.Pointer[directory.Locations]

	mu      sync.Mutex
	entries map[directory.Key]entry
	// pins, imports and staging are keyed by pool. staging counts the calls of Locate that await their Release.
	pins    map[string]pin
	imports map[string]directory.Imports
	staging map[string]int
	// applied holds the addresses that the followers have accepted.
	applied map[directory.Key][]netip.AddrPort
	// saved is the content that was last written to the file.
	saved []byte
}

// Open reads the locations that an earlier run stored at path, and passes them to the
// followers. The followers are keyed by protocol. Open logs errors instead of returning them,
// because the next Apply saves and passes on the locations again.
func Open(path string, followers map[string]attach.Follower, log logrus.FieldLogger) *Table {
	t := &Table{
		path: path, followers: followers, log: log, heard: make(chan struct{}),
		entries: map[directory.Key]entry{}, applied: map[directory.Key][]netip.AddrPort{},
		pins: map[string]pin{}, imports: map[string]directory.Imports{}, staging: map[string]int{},
	}
	if err := errors.Join(t.load(), t.followAll(AllPools)); err != nil {
		log.WithError(err).Warn("cannot restore the locations of pools; waiting for the directory")
	}
	t.takeSnapshot()
	return t
}

// Apply locates the pools of a scope from the answers of all their directories, stores the locations
// and passes changed addresses to the followers. One failure does not stop the other changes.
// Apply also fails while the node refuses to follow a pool. The caller must repeat a call that fails.
func (t *Table) Apply(ctx context.Context, scope Scope, answers []directory.Answer) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.heardOnce.Do(func() { close(t.heard) })
	// Save first, so that a restart never takes the followers back to an older location.
	return errors.Join(t.decide(ctx, scope, answers), t.save(), t.followAll(scope), t.refusals(scope))
}

// Follows implements node.Directory.
func (t *Table) Follows(string) bool { return true }

// Locate implements node.Directory. After a restart, it waits for the first Apply.
func (t *Table) Locate(ctx context.Context, pool, protocol string, published []netip.AddrPort) ([]netip.AddrPort, error) {
	select {
	case <-t.heard:
	case <-ctx.Done():
		return nil, fmt.Errorf("cannot locate pool %s: the directory has not answered yet: %w", pool, ctx.Err())
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	key := directory.Key{Pool: pool, Protocol: protocol}
	e, known := t.entries[key]
	if !known {
		e = entry{Key: key, Location: directory.Location{Status: directory.Unknown, Reason: "no directory has reported the pool"}}
	}
	var err error
	switch {
	case e.isRefused:
		err = e.refusalError()
	case e.Location.Status == directory.Nowhere:
		err = fault.New(fault.Unavailable, "no host serves pool %s: %s: %s", pool, e.Location.Reason, e.importAdvice())
	case !e.isReported():
		e, err = t.fallBack(ctx, e, published)
	case len(e.Location.Report.Addresses) == 0:
		err = fault.New(fault.Unavailable, "cannot locate pool %s: %s", pool, e.Location.Reason)
	}
	if err != nil {
		return nil, err
	}
	// The pin must be on disk before a volume depends on it.
	if err := t.save(); err != nil {
		return nil, err
	}
	if err := t.follow(e); err != nil {
		return nil, err
	}
	addresses, err := e.addresses()
	if err == nil {
		t.staging[pool]++
	}
	return addresses, err
}

// Release implements node.Directory.
func (t *Table) Release(pool string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.staging[pool]--
}

// fallBack gives the addresses of a publish context to an entry that no directory has reported.
// The context does not identify the pool, so it must not move staged volumes to another host.
func (t *Table) fallBack(ctx context.Context, e entry, published []netip.AddrPort) (entry, error) {
	inUse, err := t.isInUse(ctx, e.Pool)
	if err != nil {
		return e, err
	}
	p, isPinned := t.pins[e.Pool]
	hosts := hostsOfPorts(published)
	switch {
	case len(e.Published) > 0 && e.Location.Status == directory.Conflict:
	case isPinned && overlap(p.Addresses, hosts):
		e.Published = published
	case !isPinned || p.GUID == "" && !inUse:
		e.Published, t.pins[e.Pool] = published, pin{Addresses: hosts}
	case !overlap(p.Addresses, hostsOfPorts(e.Published)):
		return e, fault.New(fault.Unavailable, "cannot locate pool %s: %s, and the publish context names %s instead of the pool's last host %s: check the directories with `tarn directory`",
			e.Pool, e.Location.Reason, hosts, p.Addresses)
	}
	t.log.WithFields(logrus.Fields{"pool": e.Pool, "addresses": e.Published, "reason": e.Location.Reason}).
		Warn("cannot locate the pool; using the addresses from a publish context")
	t.entries[e.Key] = e
	t.takeSnapshot()
	return e, nil
}

func (t *Table) followAll(scope Scope) error {
	var all []error
	for _, key := range sortedKeys(t.entries) {
		if scope.Has(key.Pool) {
			all = append(all, directory.PoolError(key.Pool, t.follow(t.entries[key])))
		}
	}
	return errors.Join(all...)
}

// follow passes an entry's addresses to its follower, unless the follower has them already.
func (t *Table) follow(e entry) error {
	follower := t.followers[e.Protocol]
	if follower == nil || !e.isReported() && len(e.Published) == 0 {
		return nil
	}
	addresses, err := e.addresses()
	if old, ok := t.applied[e.Key]; err == nil && (!ok || !slices.Equal(old, addresses)) {
		err = follower.Follow(e.Pool, addresses)
	}
	if err != nil {
		delete(t.applied, e.Key)
		return fault.New(fault.Unavailable, "cannot follow pool %s over %s: %w", e.Pool, e.Protocol, err)
	}
	t.applied[e.Key] = addresses
	// This comes after Follow, because waiting connections would otherwise go to the old addresses.
	if p, ok := follower.(attach.Prober); ok {
		p.SetUnconfirmed(e.Pool, e.isReported() && e.Location.Status == directory.Unknown)
	}
	return nil
}

func (t *Table) takeSnapshot() {
	locations := directory.Locations{}
	for key, e := range t.entries {
		locations[key] = e.Location
	}
	t.snapshot.Store(&locations)
}

// Locations returns the current locations without blocking. The caller must not modify them.
func (t *Table) Locations() directory.Locations { return *t.snapshot.Load() }

// problems maps each abnormal status to its condition.
var problems = map[directory.Status]volume.Condition{
	directory.Conflict: {Severity: volume.Degraded, Reason: "PoolClaimedTwice"},
	directory.Unknown:  {Severity: volume.Degraded, Reason: "PoolNotReported"},
	directory.Nowhere:  {Severity: volume.Inaccessible, Reason: "PoolNotServed"},
}

// Condition implements node.Directory.
func (t *Table) Condition(pool, protocol string) (volume.Condition, bool) {
	location := t.Locations()[directory.Key{Pool: pool, Protocol: protocol}]
	c, abnormal := problems[location.Status]
	c.Message = "pool " + pool + ": " + location.Reason
	return c, abnormal
}

func sortedKeys(entries map[directory.Key]entry) []directory.Key {
	return slices.SortedFunc(maps.Keys(entries), func(a, b directory.Key) int { return strings.Compare(a.Name(), b.Name()) })
}
