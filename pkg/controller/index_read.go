package controller

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// readIndex loads a pool's snapshots and tombstones into the pool's index. It returns the
// hidden snapshots, which the driver creates for clones and copies. The caller must call
// index.begin before it lists the children, or concurrent changes are lost.
func (s *Service) readIndex(ctx context.Context, p *pool, children index.Listing) ([]record.HiddenSnapshot, error) {
	l, err := op.Get(ctx, s.read("read index", p.Name), func(ctx context.Context) (index.Listing, error) {
		snapshots, err := s.cfg.ZFS.Snapshots(ctx, p.Parent)
		if err != nil {
			return index.Listing{}, wrapParentError(err, "list the snapshots of pool %q", p.Name)
		}
		tombstones, err := s.hiddenChildren(ctx, p, record.TombstoneDir)
		if err != nil {
			return index.Listing{}, err
		}
		incoming, err := s.hiddenChildren(ctx, p, record.IncomingDir)
		return index.Listing{Volumes: children.Volumes, Snapshots: snapshots, Tombstones: append(tombstones, children.Tombstones...), Incoming: incoming}, err
	})
	if err != nil {
		return nil, err
	}
	return p.index.Load(p.Layout, l), nil
}

// hiddenChildren lists the children of dir, which is TombstoneDir or IncomingDir. It returns
// an empty list if that dataset does not exist.
func (s *Service) hiddenChildren(ctx context.Context, p *pool, dir string) ([]zfs.Dataset, error) {
	list, err := s.cfg.ZFS.Children(ctx, p.Dataset(dir))
	if errors.Is(err, zfs.ErrNoParent) {
		return nil, nil
	}
	return list, wrapParentError(err, "list %s of pool %q", dir, p.Name)
}
