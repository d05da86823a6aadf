package pool

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Options holds the settings and dependencies that all pools of a Set share.
type Options struct {
	// Driver is the driver name. It is stored on each parent dataset to mark ownership.
	Driver string
	// RetiredPools names former pools, whose volumes count as deleted.
	RetiredPools []string
	ZFS          ZFS
	Host         Host
	// Movable is nil unless pools can move between hosts.
	Movable    MovableHost
	Replicates bool // another host may create a missing parent
	// MountsVolumes is true if an enabled protocol serves filesystems, which this host must mount.
	MountsVolumes bool
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
	// LockDir holds one lock file per parent dataset.
	LockDir string
	// Instance can be nil if no other driver process runs on the host.
	Instance Instance
	// Heartbeat records the progress of background work.
	Heartbeat *op.Heartbeat
	Log       logrus.FieldLogger

	// CheckResize returns fault.Precondition if a zvol must keep its size for now.
	CheckResize func(r *record.Volume) error
	// CloseParent keeps the host's users out of the directory of a parent. It is nil if parents stay open.
	CloseParent func(ctx context.Context, dir string) error
	// OnOpen is called with the parent dataset whenever a pool is opened.
	OnOpen func(ctx context.Context, p *Pool, parent zfs.Dataset)
	// LiveClients returns the clients whose state must survive when a busy filesystem is released.
	LiveClients func(context.Context) ([]netip.Addr, error)
}

// Set holds the configured pools and the locks of their volumes.
type Set struct {
	cfg   Options
	ops   *op.Table
	pools map[string]*Pool
	order []string

	published Publications
	modified  modifiedIDs
	logOnce   op.LogOnce
	// allRead is true if the last reconcile could read every pool.
	allRead atomic.Bool
}

// NewSet returns the set of the given pools. It does not access them.
func NewSet(pools []Config, o Options) (*Set, error) {
	if o.Instance == nil {
		o.Instance = soleProcess{}
	}
	s := &Set{cfg: o, ops: op.NewTable(), pools: map[string]*Pool{}}
	for _, c := range pools {
		if s.pools[c.Name] != nil {
			return nil, fault.New(fault.Invalid, "pool %q is configured twice", c.Name)
		}
		p := newPool(c)
		p.set, p.cfg = s, &s.cfg
		s.pools[c.Name], s.order = p, append(s.order, c.Name)
	}
	if len(s.order) == 0 {
		return nil, fault.New(fault.Invalid, "no pool is configured")
	}
	return s, nil
}

// Find returns the named pool in any state, or nil if it is not configured.
func (s *Set) Find(name string) *Pool { return s.pools[name] }

// All returns the pools in the order of the configuration.
func (s *Set) All() []*Pool {
	list := make([]*Pool, len(s.order))
	for i, name := range s.order {
		list[i] = s.pools[name]
	}
	return list
}

// Select returns the named pools, or all pools if names is empty.
func (s *Set) Select(names []string) (list []*Pool, err error) {
	if len(names) == 0 {
		return s.All(), nil
	}
	for _, name := range names {
		if s.pools[name] == nil {
			return nil, fault.New(fault.Unavailable, "pool %q is not configured on this host", volume.Printable(name))
		}
		list = append(list, s.pools[name])
	}
	return list, nil
}

// Names returns the names of the pools in the order of the configuration.
func (s *Set) Names() []string { return slices.Clone(s.order) }

// Usable returns the named pool, or an error if it is unknown or unusable.
func (s *Set) Usable(name string) (*Pool, error) {
	p := s.pools[name]
	if p == nil {
		return nil, fault.New(fault.NotFound, "no pool %q is configured", name)
	}
	if err := p.Err(); err != nil {
		return nil, err
	}
	return p, nil
}

// ParseVolumeID parses a volume ID and checks that its pool is configured.
func (s *Set) ParseVolumeID(id string) (volume.ID, error) {
	v, err := volume.ParseID(id)
	if err != nil {
		return v, err
	}
	return v, s.checkPoolOf("volume", v, v.Pool)
}

// checkPoolOf returns an error unless the pool in an ID is configured. The error is fault.NotFound
// only for a retired pool. Any other pool might have been dropped by mistake, and NOT_FOUND would
// make the orchestrator forget objects that still exist.
func (s *Set) checkPoolOf(kind string, id fmt.Stringer, pool string) error {
	switch {
	case s.pools[pool] != nil:
		return nil
	case slices.Contains(s.cfg.RetiredPools, pool):
		return fault.New(fault.NotFound, "%s %s does not exist: pool %q is retired", kind, id, pool)
	}
	return fault.New(fault.Unavailable, "cannot find %s %s: pool %q is not configured; add it to pools, or to retiredPools if its data is gone", kind, id, pool)
}

// ParseSnapshotID parses a snapshot ID and checks that its pool is configured.
func (s *Set) ParseSnapshotID(id string) (volume.SnapshotID, error) {
	snap, err := volume.ParseSnapshotID(id)
	if err != nil {
		return snap, err
	}
	return snap, s.checkPoolOf("snapshot", snap, snap.Volume.Pool)
}

// ParseGroupID parses a group ID and checks that its pool is configured.
func (s *Set) ParseGroupID(id string) (volume.GroupID, error) {
	g, err := volume.ParseGroupID(id)
	if err != nil {
		return g, err
	}
	return g, s.checkPoolOf("group snapshot", g, g.Pool)
}

// Log returns a logger whose entries name the volume.
func (s *Set) Log(id volume.ID) logrus.FieldLogger {
	return s.cfg.Log.WithField("volume", id.String())
}

// Close releases the pool locks.
func (s *Set) Close() error {
	var first error
	for _, p := range s.pools {
		p.mu.Lock()
		if p.lock != nil {
			if err := p.lock.Close(); err != nil && first == nil {
				first = fmt.Errorf("cannot release pool %q: %w", p.Name, err)
			}
			p.lock = nil
		}
		p.mu.Unlock()
	}
	return errors.Join(first, s.cfg.Instance.Close())
}

// Publications returns the cache of the published volumes of all pools.
func (s *Set) Publications() *Publications { return &s.published }
