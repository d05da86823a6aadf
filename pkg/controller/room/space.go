package room

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// space is the free space below a dataset.
type space struct {
	// total is the size on which the headroom depends. It is zero in a vacant pool.
	available, total int64
	// isShared is false if a quota keeps the jobs from filling the ZFS pool.
	isShared bool
}

func (s space) headroom() int64 { return trash.Headroom(s.total) }

// floor returns the free space that jobs leave to the volumes.
func (s space) floor() int64 { return s.headroom() / 2 }

// bottom returns the free space that even small jobs leave. It is twice the level at which the trash evicts
// a volume with rebind.
func (s space) bottom() int64 { return 2 * trash.Floor(s.total) }

// allowance returns the bytes that jobs may take in all, including those that they have taken. Below the floor,
// they still get a quarter of the space above the bottom, so that a small job can run in a crowded pool.
func (s space) allowance(takenBytes int64) int64 {
	free := s.available + takenBytes
	return max(0, free-s.floor(), (free-s.bottom())/4)
}

// step returns the change of the free space that justifies another reading, and a new quota.
func (s space) step() int64 { return min(s.available, s.floor()) / 16 }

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

func (g *Guard) readSpace(ctx context.Context, p *pool.Pool, top string) (space, error) {
	available, err := g.available(ctx, p, top)
	if err != nil {
		return space{}, err
	}
	// Unless a quota sets a much lower limit, a job takes its space from all users of the ZFS pool.
	root, err := g.spaceOf(ctx, zfs.PoolOf(top))
	if err != nil {
		return space{}, wrapRead(p, err)
	}
	isShared := root.RefquotaBytes > 0 || root.AvailableBytes/2 <= available
	d := root
	if !isShared || root.RefquotaBytes > 0 {
		d, err = g.spaceOf(ctx, top)
	}
	return space{available, d.UsedBytes + available, isShared}, wrapRead(p, err)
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

// PauseEvictions pauses the trash of each pool that shares its space with p. resume must be called once.
func (g *Guard) PauseEvictions(p *pool.Pool) (resume func()) {
	var resumes []func()
	for _, q := range g.sharing(p.Parent) {
		resumes = append(resumes, g.bin.PauseEvictions(q))
	}
	return func() {
		for _, resume := range resumes {
			resume()
		}
	}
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
		if trash.HasVolumes(q) {
			return true
		}
	}
	return false
}

// isVacant reports whether the ZFS pool of p has only restored volumes that are not in use. Such a pool needs no
// floor, so a new host can get back all that a full one had.
func (g *Guard) isVacant(ctx context.Context, p *pool.Pool, s space) (bool, error) {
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
