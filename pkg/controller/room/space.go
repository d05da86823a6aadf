package room

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// runner belongs to no pool, because a drain must not keep a lease from removing its quota.
func (g *Guard) runner() op.Runner {
	return g.pools.Operation("", op.Spec{What: "watch the free space"})
}

// spaceOf normally starts no process, even for a dataset that a job has yet to create.
func (g *Guard) spaceOf(ctx context.Context, name string) (zfs.Space, error) {
	return op.Get(ctx, g.runner(), func(ctx context.Context) (zfs.Space, error) { return g.cfg.ZFS.Space(ctx, name) })
}

// lookup normally starts no process.
func (g *Guard) lookup(ctx context.Context, name string) (zfs.Dataset, error) {
	return op.Get(ctx, g.runner(), func(ctx context.Context) (zfs.Dataset, error) { return g.cfg.ZFS.Lookup(ctx, name) })
}

func (g *Guard) get(ctx context.Context, name string) (zfs.Dataset, error) {
	return op.Get(ctx, g.runner(), func(ctx context.Context) (zfs.Dataset, error) { return g.cfg.ZFS.Get(ctx, name) })
}

func isMissing(err error) bool {
	return errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrNoParent)
}

// available returns the bytes that the children of top can write. top is the parent of p, or the root of its ZFS pool.
func (g *Guard) available(ctx context.Context, p *pool.Pool, top string) (int64, error) {
	d, err := g.spaceOf(ctx, top)
	if d.RefquotaBytes > 0 { // limits the dataset itself, but not its children
		child := p.Dataset(record.TombstoneDir)
		if d, err = g.spaceOf(ctx, child); isMissing(err) {
			if err = g.runner().Do(ctx, func(ctx context.Context) error { return g.pools.CreateContainer(ctx, child) }); err == nil {
				d, err = g.spaceOf(ctx, child)
			}
		}
	}
	return d.AvailableBytes - d.UsedByRefreservationBytes, wrapRead(p, err)
}

// readParent is like Measure, but omits the bytes that ZFS is still freeing, and normally starts no process.
func (g *Guard) readParent(ctx context.Context, p *pool.Pool) (Space, error) {
	available, err := g.available(ctx, p, p.Parent)
	if err != nil {
		return Space{}, err
	}
	d, err := g.spaceOf(ctx, p.Parent)
	return Space{available: available, total: d.UsedBytes + available}, wrapRead(p, err)
}

// spaceIn is like readParent for the result of zfs.Client.Timeline.
func spaceIn(p *pool.Pool, timeline []zfs.Dataset) Space {
	var parent, child zfs.Dataset
	for _, d := range timeline {
		switch d.Name {
		case p.Parent:
			parent = d
		case p.Dataset(record.TombstoneDir):
			child = d
		}
	}
	// A refquota or refreservation of the parent changes its own free space, but not that of a child.
	if child.Name == "" {
		child = parent
	}
	return Space{available: child.Bytes("available"), total: parent.Bytes("used") + child.Bytes("available")}
}

// readBelow is like readParent for a filesystem that need not belong to a pool.
func (g *Guard) readBelow(ctx context.Context, filesystem string) (Space, error) {
	d, err := g.spaceOf(ctx, filesystem)
	available := d.AvailableBytes - d.UsedByRefreservationBytes
	return Space{available: available, total: d.UsedBytes + available}, pool.WrapError(err, "read the free space of %s", filesystem)
}

// readSpace returns the space for the jobs below top. It normally starts no process.
func (g *Guard) readSpace(ctx context.Context, p *pool.Pool, top string) (Space, error) {
	available, err := g.available(ctx, p, top)
	if err != nil {
		return Space{}, err
	}
	// Unless a quota sets a much lower limit, a job takes its space from all users of the ZFS pool.
	root, err := g.spaceOf(ctx, zfs.PoolOf(top))
	if err != nil {
		return Space{}, wrapRead(p, err)
	}
	isShared := root.RefquotaBytes > 0 || root.AvailableBytes/2 <= available
	d := root
	if !isShared || root.RefquotaBytes > 0 {
		d, err = g.spaceOf(ctx, top)
	}
	return Space{available: available, total: d.UsedBytes + available, isShared: isShared}, wrapRead(p, err)
}

func wrapRead(p *pool.Pool, err error) error {
	return pool.WrapParentError(p, err, "read the free space of pool %q", p.Name)
}

// sharing returns the pools that have their parents in the ZFS pool of a dataset.
func (g *Guard) sharing(dataset string) (list []*pool.Pool) {
	for _, p := range g.pools.All() {
		if zfs.PoolOf(p.Parent) == zfs.PoolOf(dataset) {
			list = append(list, p)
		}
	}
	return list
}

// isInUse reports whether the ZFS pool of p has a published or a deleted volume. It runs no command.
func (g *Guard) isInUse(p *pool.Pool) bool {
	published := g.pools.Publications().To(func(string) bool { return true })
	for _, q := range g.sharing(p.Parent) {
		for id := range published {
			if id.Pool == q.Name {
				return true
			}
		}
		if g.hasTrash(q) {
			return true
		}
	}
	return false
}

// isVacant reports whether the ZFS pool of p has only restored volumes that are not in use. Such a pool needs no
// floor, so a new host can get back all that a full one had.
func (g *Guard) isVacant(ctx context.Context, p *pool.Pool, s Space) (bool, error) {
	if g.isInUse(p) {
		return false, nil
	}
	if s.isShared {
		if has, err := g.hasOtherUsers(ctx, zfs.PoolOf(p.Parent)); has || err != nil {
			return false, wrapRead(p, err)
		}
	}
	for _, q := range g.sharing(p.Parent) {
		if q.Err() != nil {
			continue
		}
		volumes, err := op.Get(ctx, g.runner(), q.ListVolumes)
		if err != nil {
			return false, err
		}
		for _, v := range volumes {
			if record.ReadRestored(v.Dataset).Backup == "" {
				return false, nil
			}
		}
	}
	return true, nil
}

// emptyBytes is the most that a filesystem without files takes.
const emptyBytes = 1 << 20

// hasOtherUsers reports whether a ZFS pool has files or datasets outside the parents of the pools.
func (g *Guard) hasOtherUsers(ctx context.Context, root string) (bool, error) {
	all, err := op.Get(ctx, g.runner(), func(ctx context.Context) ([]zfs.Dataset, error) { return g.cfg.ZFS.Inventory(ctx, root) })
	if err != nil {
		return false, err
	}
	names := map[string]bool{root: true}
	for _, d := range all {
		name, _, _ := strings.Cut(d.Name, "@")
		names[name] = true
	}
	pools := g.sharing(root)
	for name := range names {
		if slices.ContainsFunc(pools, func(p *pool.Pool) bool { return strings.HasPrefix(name+"/", p.Parent+"/") }) {
			continue
		}
		if !slices.ContainsFunc(pools, func(p *pool.Pool) bool { return strings.HasPrefix(p.Parent, name+"/") }) {
			return true, nil
		}
		if d, err := g.spaceOf(ctx, name); err != nil || d.UsedByDatasetBytes > emptyBytes {
			return true, err
		}
	}
	return false, nil
}
