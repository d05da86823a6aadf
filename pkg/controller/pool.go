package controller

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// pool is a configured pool and its last known state.
type pool struct {
	record.Layout
	// Addresses and CHAP are the fields of PoolConfig. Like the other exported fields, they never change.
	Addresses []netip.Addr
	CHAP      chap.Mode
	index     *index.Index

	ports map[string]uint16

	presence presence
	// outgoingCopies counts the running full copies from this pool to other pools.
	outgoingCopies atomic.Int32

	mu sync.Mutex
	// err is the reason why the pool is unusable, or nil if it is open.
	err error
	// parent holds the properties that the volumes inherit, as last read.
	parent zfs.Inherited
	// usedBytes and availableBytes describe the parent dataset.
	usedBytes, availableBytes int64
	lock                      *os.File
	// seen contains the ids of the volumes that the last listing of the pool found. It is nil
	// until the pool has been listed.
	seen []volume.ID
	// listTimeout is the extended timeout for listings. It is zero until a listing times out.
	listTimeout time.Duration
	// locked lists the datasets that are published but cannot be used, because their encryption
	// key is not loaded.
	locked []string
}

// newPool returns a pool that has not been opened.
func newPool(c PoolConfig) *pool {
	return &pool{
		Layout: record.Layout{Name: c.Name, Parent: c.Parent}, Addresses: c.Addresses, CHAP: c.CHAP, index: &index.Index{}, ports: c.Ports,
		err: fault.New(fault.Unavailable, "pool %q: the driver is starting", c.Name),
	}
}

// detachedPool returns a pool for a command that has read the parent itself. The pool belongs to no
// service, and only describes where its volumes are mounted and served.
func detachedPool(c PoolConfig, mountpoint string) *pool {
	p := newPool(c)
	p.parent.Mountpoint = mountpoint
	return p
}

// setKnownVolumes caches the ids of the pool's volumes. Health reports use these ids while
// the pool is unavailable.
func (p *pool) setKnownVolumes(ids []volume.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen = ids
}

// knownVolumes returns the volumes of the last listing, or nil before the first listing.
func (p *pool) knownVolumes() []volume.ID {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.seen
}

// recordUsage caches the parent's used and available space.
func (p *pool) recordUsage(parent zfs.Dataset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.usedBytes, p.availableBytes = parent.Bytes("used"), parent.Bytes("available")
}

// usage returns the parent's used and available space, as last read.
func (p *pool) usage() (usedBytes, availableBytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.usedBytes, p.availableBytes
}

// setLocked records the published volumes that wait for an administrator's key.
func (p *pool) setLocked(datasets []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.locked = datasets
}

// lockedDatasets reports whether the parent waits for an administrator's key, and returns the
// argument of setLocked.
func (p *pool) lockedDatasets() (parent bool, volumes []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return errors.As(p.err, new(record.KeyMissingError)), p.locked
}

// lastError returns the reason why the pool is unusable, or nil.
func (p *pool) lastError() error {
	if err := p.currentImportState().awayError(p.Name); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// mountpoint returns the mount point that an NFS volume inherits from the parent.
func (p *pool) mountpoint(component string) (string, error) {
	base := p.inherited().Mountpoint
	if !strings.HasPrefix(base, "/") {
		return "", fault.New(fault.Precondition, "pool %q: dataset %s has mountpoint %q, so its volumes cannot be exported over NFS: set the mountpoint to a path",
			p.Name, p.Parent, base)
	}
	return filepath.Join(base, component), nil
}

// find returns the named pool in any state, or nil if it is not configured.
func (s *Service) find(name string) *pool { return s.pools[name] }

// all returns the pools in the order of the configuration.
func (s *Service) all() []*pool {
	list := make([]*pool, len(s.order))
	for i, name := range s.order {
		list[i] = s.pools[name]
	}
	return list
}

// names returns the names of the pools in the order of the configuration.
func (s *Service) names() []string { return slices.Clone(s.order) }

// pool returns the named pool, or an error if it is unknown or unusable.
func (s *Service) pool(name string) (*pool, error) {
	p := s.pools[name]
	if p == nil {
		return nil, fault.New(fault.NotFound, "no pool %q is configured", name)
	}
	if err := p.lastError(); err != nil {
		return nil, err
	}
	return p, nil
}

// open locks the pool for this process and checks that the pool's parent dataset belongs to
// this driver. It stores the result in p.err, which determines whether RPCs can use the
// pool.
func (s *Service) open(ctx context.Context, p *pool) error {
	err := s.claim(ctx, p)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = err
	return err
}

func (s *Service) claim(ctx context.Context, p *pool) error {
	if err := s.acquirePool(p); err != nil {
		return err
	}
	d, err := s.readParent(ctx, p)
	if err != nil {
		return err
	}
	if !record.ReadDriverMark(d).IsLocal() {
		if err := s.cfg.ZFS.Set(ctx, p.Parent, record.DriverSetting(s.cfg.Driver)); err != nil {
			return wrapZFSError(err, "mark parent dataset %s as owned by this driver", p.Parent)
		}
		// Create the container datasets for tombstones and incoming copies now. Otherwise a later
		// RPC would have to create them, and each reconcile would try to list datasets that do not
		// exist.
		for _, dir := range []string{record.TombstoneDir, record.IncomingDir} {
			if err := s.createContainer(ctx, p.Dataset(dir)); err != nil {
				return err
			}
		}
	}
	s.onOpen(ctx, p, d)
	p.recordUsage(d)
	s.cacheInherited(p, d.Inherited())
	return s.mountParent(ctx, p, d, d.Inherited().Mountpoint)
}

// Open opens the pool that contains the given volume. It is meant for one-off commands, and
// the caller must call Close afterwards. Open returns fault.Unavailable if another process
// has locked the pool.
func (s *Service) Open(ctx context.Context, volumeID string) error {
	id, err := s.parseVolumeID(volumeID)
	if err != nil {
		return err
	}
	return s.openPool(ctx, s.pools[id.Pool])
}

// openPool calls open with the pool's operation lock and a timeout.
func (s *Service) openPool(ctx context.Context, p *pool) error {
	return s.operation(p.Name, op.Spec{What: "open pool", Keys: []string{groupOf(p.Name)}, Detached: true}).
		Do(ctx, func(ctx context.Context) error { return s.open(ctx, p) })
}

// readParent reads and validates the pool's parent dataset.
func (s *Service) readParent(ctx context.Context, p *pool) (d zfs.Dataset, err error) {
	// Check the pool's state first, because a zfs command on a suspended pool can hang
	// indefinitely.
	if state, err := s.cfg.Host.PoolState(ctx, p.Parent); err == nil && state == zfs.Suspended {
		return d, fault.New(fault.Unavailable, "pool %q is suspended because its devices failed: repair them and run `zpool clear`", p.Name)
	}
	d, err = s.cfg.ZFS.Get(ctx, p.Parent)
	if err != nil {
		return d, fault.New(fault.Unavailable, "pool %q: %w: import the pool, or create the parent dataset with `zfs create %s`", p.Name, err, p.Parent)
	}
	if d.Type() != zfs.Filesystem {
		return d, fault.New(fault.Precondition, "pool %q: parent %s is a zvol; it must be a filesystem", p.Name, p.Parent)
	}
	if d.KeyMissing() {
		return d, fault.New(fault.Unavailable, "pool %q: %w", p.Name, record.KeyMissingError(p.Parent))
	}
	if mark := record.ReadDriverMark(d); mark.Own && mark.Driver != s.cfg.Driver {
		return d, fault.New(fault.Precondition, "pool %q: parent %s belongs to driver %q, not %q: use another parent, or start with --driver-name %s",
			p.Name, p.Parent, mark.Driver, s.cfg.Driver, mark.Driver)
	}
	return d, nil
}

// mountParent mounts the pool's parent dataset and its ancestors. This must happen before
// any volume is mounted. Otherwise a later `zfs mount -a` would mount the parent over the
// volumes and hide them.
//
// A running `zpool import` could hide the volumes in the same way, so mountParent returns
// fault.Unavailable until the import finishes. If a mount fails, mountParent only logs a
// warning.
func (s *Service) mountParent(ctx context.Context, p *pool, d zfs.Dataset, base string) error {
	canmount, _ := d.Value("canmount")
	if s.cfg.Exporters[volume.NFS] == nil || canmount != "on" || !strings.HasPrefix(base, "/") {
		return nil
	}
	_, mounted, err := s.cfg.Host.MountedAt(ctx, d.Name)
	if err == nil && !mounted {
		var mounting bool
		if mounting, err = s.cfg.Host.IsMounting(ctx); err != nil {
			return wrapZFSError(err, "check whether pool %q is being imported", p.Name)
		}
		if mounting {
			return fault.New(fault.Unavailable, "pool %q: parent %s is not mounted yet: a `zpool import` or `zfs mount` is still running", p.Name, p.Parent)
		}
		// A `zpool import` may have mounted the datasets since the check above. mountAncestors and
		// mountUnmounted therefore read the mount table again before they mount anything.
		err = errors.Join(s.mountAncestors(ctx, d.Name, base), s.mountUnmounted(ctx, d, base))
	}
	if err != nil {
		s.cfg.Log.WithError(err).WithField("pool", p.Name).
			Warnf("parent %s is not mounted at %s: running `zfs mount -a` would mount this dataset over the volumes and hide them", d.Name, base)
	}
	return nil
}

// mountAncestors mounts the ancestors of the parent dataset, starting at the top. This is
// needed after `zpool import -N`, which mounts nothing. An ancestor is skipped unless the
// parent's mount point lies below the ancestor's mount point.
func (s *Service) mountAncestors(ctx context.Context, parent, base string) error {
	for i, c := range parent {
		if c != '/' {
			continue
		}
		d, err := s.cfg.ZFS.Get(ctx, parent[:i])
		if err != nil {
			return err
		}
		canmount, _ := d.Value("canmount")
		dir, _ := d.Value("mountpoint")
		if canmount != "on" || !strings.HasPrefix(base, dir+"/") {
			continue
		}
		if err := s.mountUnmounted(ctx, d, dir); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) mountUnmounted(ctx context.Context, d zfs.Dataset, dir string) error {
	_, mounted, err := s.cfg.Host.MountedAt(ctx, d.Name)
	if err != nil || mounted {
		return err
	}
	atime, _ := d.Value("atime")
	return s.cfg.Host.Mount(ctx, d.Name, dir, atime != "off")
}

// acquireLock locks the lock file of the pool's parent dataset. Service.Close releases the
// lock.
func (p *pool) acquireLock(dir string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lock != nil {
		return nil
	}
	sum := sha256.Sum256([]byte(p.Parent))
	path := filepath.Join(dir, "parent-"+hex.EncodeToString(sum[:8])+".lock")
	f, err := lock.Open(path)
	if err != nil {
		return err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close()
		return fault.New(fault.Unavailable, "pool %q: another process serves parent %s (lock file %s: %v)", p.Name, p.Parent, path, err)
	}
	p.lock = f
	return nil
}

// Close releases the pool locks.
func (s *Service) Close() error {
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
