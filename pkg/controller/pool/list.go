package pool

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/listing"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// AddHidden returns the listing of the pool's children, with the tombstones and unfinished copies added.
func (p *Pool) AddHidden(ctx context.Context, from listing.ZFS, l index.Listing) (index.Listing, error) {
	return op.Get(ctx, p.set.Read("read index", p.Name), func(ctx context.Context) (index.Listing, error) {
		tombstones, err := p.listHidden(ctx, from.Children, record.TombstoneDir)
		if err != nil {
			return index.Listing{}, err
		}
		incoming, err := p.listHidden(ctx, from.Children, record.IncomingDir)
		return index.Listing{Volumes: l.Volumes, Tombstones: slices.Concat(tombstones, l.Tombstones), Incoming: incoming}, err
	})
}

// ReadIndex loads the result of AddHidden and the pool's snapshots into the pool's index. It returns
// the hidden snapshots, which the driver creates for clones and copies. The caller must call
// Index.Begin before it lists the children or updates the cache, or concurrent changes are lost.
func (p *Pool) ReadIndex(ctx context.Context, from listing.ZFS, l index.Listing) (_ []record.HiddenSnapshot, err error) {
	l.Snapshots, err = op.Get(ctx, p.set.Read("read index", p.Name), func(ctx context.Context) ([]zfs.Dataset, error) {
		list, err := from.Snapshots(ctx, p.Parent)
		return list, WrapParentError(p, err, "list the snapshots of pool %q", p.Name)
	})
	if err != nil {
		return nil, err
	}
	return p.Index.Load(p.Layout, l), nil
}

// AwaitSnapshots calls Index.Await for the named pools, which must be configured.
func (s *Set) AwaitSnapshots(ctx context.Context, pools ...string) error {
	for _, name := range pools {
		if err := s.pools[name].Index.Await(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// ListHidden lists the children of dir, which is TombstoneDir or IncomingDir. It returns
// an empty list if that dataset does not exist.
func (p *Pool) ListHidden(ctx context.Context, dir string) ([]zfs.Dataset, error) {
	return p.listHidden(ctx, p.cfg.ZFS.Children, dir)
}

func (p *Pool) listHidden(ctx context.Context, read ChildrenReader, dir string) ([]zfs.Dataset, error) {
	list, err := read(ctx, p.Dataset(dir))
	if errors.Is(err, zfs.ErrNoParent) {
		return nil, nil
	}
	return list, WrapParentError(p, err, "list %s of pool %q", dir, p.Name)
}

// ChildrenReader lists the datasets directly below parent, like ZFS.Children.
type ChildrenReader func(ctx context.Context, parent string) ([]zfs.Dataset, error)

// ListVolumes reads all volumes of a pool. It must be called from within an operation.
func (p *Pool) ListVolumes(ctx context.Context) ([]*record.Volume, error) {
	l, err := p.ListChildren(ctx, p.cfg.ZFS.Children)
	return l.Volumes, err
}

// ListChildren reads the volumes of a pool. It also returns the tombstones that are directly
// below the parent dataset; see TombstonePrefix.
func (p *Pool) ListChildren(ctx context.Context, read ChildrenReader) (index.Listing, error) {
	children, err := p.ParseChildren(ctx, read)
	if err != nil {
		return index.Listing{}, err
	}
	return p.AdmitChildren(ctx, children), nil
}

// ParseChildren is the part of ListChildren whose result can be cached.
func (p *Pool) ParseChildren(ctx context.Context, read ChildrenReader) (c listing.Children, err error) {
	datasets, err := read(ctx, p.Parent)
	if err != nil {
		return c, WrapParentError(p, err, "list pool %q", p.Name)
	}
	for _, d := range datasets {
		if strings.HasPrefix(d.Name, p.Dataset(record.TombstonePrefix)) {
			c.Tombstones = append(c.Tombstones, d)
		}
		if r, ours := p.ReadChild(d); ours {
			c.Volumes = append(c.Volumes, r)
		}
	}
	return c, nil
}

// AdmitChildren records the IDs of the volumes, and marks duplicate UUIDs. It does not change c.
func (p *Pool) AdmitChildren(ctx context.Context, c listing.Children) index.Listing {
	volumes := p.set.markDuplicateUUIDs(ctx, c.Volumes)
	p.setKnownVolumes(volumes)
	return index.Listing{Volumes: volumes, Tombstones: c.Tombstones}
}
