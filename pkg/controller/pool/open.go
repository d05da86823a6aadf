package pool

import (
	"context"
	"errors"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// claimAndRecord locks the pool for this process and checks that the pool's parent dataset belongs to
// this driver. It stores the result in p.err, which determines whether RPCs can use the
// pool.
func (p *Pool) claimAndRecord(ctx context.Context) error {
	err := p.claim(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = err
	return err
}

func (p *Pool) claim(ctx context.Context) error {
	if err := p.Acquire(); err != nil {
		return err
	}
	importID := p.ImportState().ImportID
	d, err := p.ReadParent(ctx)
	if err != nil {
		return err
	}
	if !record.ReadDriverMark(d).IsLocal() {
		if err := p.WithMarkLock(ctx, p.markParent); err != nil {
			return err
		}
	}
	p.needsIsolation.Store(record.NeedsIsolation(d) || isNew(d))
	if err := p.suspendUnfinished(ctx, d); err != nil {
		return err
	}
	p.Failover.recordImport(ctx, p, d, importID)
	p.cfg.OnOpen(ctx, p, d)
	p.RecordUsage(d)
	p.cacheInherited(d.Inherited())
	if err := p.mountParent(ctx, d, d.Inherited().Mountpoint); err != nil {
		return err
	}
	p.closeParent(ctx)
	return nil
}

// isNew reports whether no driver has served a parent dataset. A received copy of a served parent is not new.
func isNew(parent zfs.Dataset) bool { return !record.ReadDriverMark(parent).Own }

// NeedsIsolation reports whether nodes may mount the pool's NFS volumes only if they isolate their pods. That is false
// for a pool from before version 0.7.0, because an upgrade must not keep its pods from starting.
func (p *Pool) NeedsIsolation() bool { return p.needsIsolation.Load() }

// markParent marks the parent dataset as owned by this driver. The caller must be within WithMarkLock.
func (p *Pool) markParent(ctx context.Context) error {
	// A first round can have made the parent a standby since the caller has read it. The mark would make it active again.
	d, err := p.ReadParent(ctx)
	if err != nil {
		return err
	}
	marks := []zfs.Setting{record.DriverSetting(p.cfg.Driver)}
	if isNew(d) {
		marks = append(marks, record.IsolationSetting)
	}
	if err := p.cfg.ZFS.SetAll(ctx, p.Parent, marks); err != nil {
		return WrapError(err, "mark parent dataset %s as owned by this driver", p.Parent)
	}
	// Create the container datasets for tombstones and incoming copies now. Otherwise a later
	// RPC would have to create them, and each reconcile would try to list datasets that do not
	// exist.
	for _, dir := range []string{record.TombstoneDir, record.IncomingDir} {
		if err := p.set.CreateContainer(ctx, p.Dataset(dir)); err != nil {
			return err
		}
	}
	return nil
}

// OpenFor opens the pool that contains the given volume. It is meant for one-off commands, and the
// caller must call Close afterwards. OpenFor returns fault.Unavailable if another process has
// locked the pool.
func (s *Set) OpenFor(ctx context.Context, volumeID string) error {
	id, err := s.ParseVolumeID(volumeID)
	if err != nil {
		return err
	}
	return s.pools[id.Pool].Open(ctx)
}

// Open locks the pool for this process, and checks, marks and mounts its parent dataset. Err
// returns the outcome afterwards. Only one Open of a pool runs at a time.
func (p *Pool) Open(ctx context.Context) error {
	return p.set.Operation(p.Name, op.Spec{What: "open pool", Keys: []string{groupOf(p.Name)}, Detached: true}).
		Do(ctx, func(ctx context.Context) error { return p.claimAndRecord(ctx) })
}

// ReadParent reads and validates the pool's parent dataset.
func (p *Pool) ReadParent(ctx context.Context) (d zfs.Dataset, err error) {
	if err := p.Failover.refusal(); err != nil {
		return d, err
	}
	// Check the pool's state first, because a zfs command on a suspended pool can hang
	// indefinitely.
	if state, err := p.cfg.Host.PoolState(ctx, p.Parent); err == nil && state == zfs.Suspended {
		return d, fault.New(fault.Unavailable, "pool %q is suspended because its devices failed: repair them and run `zpool clear`", p.Name)
	}
	d, err = p.cfg.ZFS.Get(ctx, p.Parent)
	if err != nil {
		advice := "create the parent dataset with `zfs create " + p.Parent + "`"
		if p.cfg.Replicates && errors.Is(err, zfs.ErrNotExist) {
			advice = "waiting for the first round from the active host; for a new pool, see `tarn check`"
		} else if p.Failover == nil || p.ImportState().ImportID == "" {
			advice = p.Failover.ImportAdvice("import the pool, or " + advice)
		}
		return d, fault.New(fault.Unavailable, "pool %q: %w: %s", p.Name, err, advice)
	}
	if d.Type() != zfs.Filesystem {
		return d, fault.New(fault.Precondition, "pool %q: parent %s is a zvol; it must be a filesystem", p.Name, p.Parent)
	}
	if err := p.checkRole(d); err != nil {
		return d, err
	}
	if d.KeyMissing() {
		return d, fault.New(fault.Unavailable, "pool %q: %w", p.Name, record.KeyMissingError(p.Parent))
	}
	if mark := record.ReadDriverMark(d); mark.Own && mark.Driver != p.cfg.Driver {
		return d, fault.New(fault.Precondition, "pool %q: parent %s belongs to driver %q, not %q: use another parent, or start with --driver-name %s",
			p.Name, p.Parent, mark.Driver, p.cfg.Driver, mark.Driver)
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
func (p *Pool) mountParent(ctx context.Context, d zfs.Dataset, base string) error {
	canmount, _ := d.Value("canmount")
	if !p.cfg.MountsVolumes || canmount != "on" || !strings.HasPrefix(base, "/") {
		return nil
	}
	_, mounted, err := p.cfg.Host.MountedAt(ctx, d.Name)
	if err == nil && !mounted {
		var mounting bool
		if mounting, err = p.cfg.Host.IsMounting(ctx); err != nil {
			return WrapError(err, "check whether pool %q is being imported", p.Name)
		}
		if mounting {
			return fault.New(fault.Unavailable, "pool %q: parent %s is not mounted yet: a `zpool import` or `zfs mount` is still running", p.Name, p.Parent)
		}
		// A `zpool import` may have mounted the datasets since the check above. mountAncestors and
		// mountUnmounted therefore read the mount table again before they mount anything.
		err = errors.Join(p.set.mountAncestors(ctx, d.Name, base), p.set.mountUnmounted(ctx, d, base))
	}
	if err != nil {
		p.cfg.Log.WithError(err).WithField("pool", p.Name).
			Warnf("parent %s is not mounted at %s: running `zfs mount -a` would mount this dataset over the volumes and hide them", d.Name, base)
	}
	return nil
}

// mountAncestors mounts the ancestors of the parent dataset, starting at the top. This is
// needed after `zpool import -N`, which mounts nothing. An ancestor is skipped unless the
// parent's mount point lies below the ancestor's mount point.
func (s *Set) mountAncestors(ctx context.Context, parent, base string) error {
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

func (s *Set) mountUnmounted(ctx context.Context, d zfs.Dataset, dir string) error {
	_, mounted, err := s.cfg.Host.MountedAt(ctx, d.Name)
	if err != nil || mounted {
		return err
	}
	atime, _ := d.Value("atime")
	return s.cfg.Host.Mount(ctx, d.Name, dir, atime != "off")
}
