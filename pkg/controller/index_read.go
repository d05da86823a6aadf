package controller

import (
	"context"
	"errors"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// listing holds the datasets from which the index is built.
type listing struct {
	volumes    []*record.Volume
	snapshots  []zfs.Dataset
	tombstones []zfs.Dataset
	incoming   []zfs.Dataset
}

// readIndex loads a pool's snapshots and tombstones into the pool's index. It returns the
// hidden snapshots, which the driver creates for clones and copies. The caller must call
// index.begin before it lists the children, or concurrent changes are lost.
func (s *Service) readIndex(ctx context.Context, p *pool, children listing) ([]record.HiddenSnapshot, error) {
	l, err := op.Get(ctx, s.read("read index", p.Name), func(ctx context.Context) (listing, error) {
		snapshots, err := s.cfg.ZFS.Snapshots(ctx, p.Parent)
		if err != nil {
			return listing{}, wrapParentError(err, "list the snapshots of pool %q", p.Name)
		}
		tombstones, err := s.hiddenChildren(ctx, p, record.TombstoneDir)
		if err != nil {
			return listing{}, err
		}
		incoming, err := s.hiddenChildren(ctx, p, record.IncomingDir)
		return listing{children.volumes, snapshots, append(tombstones, children.tombstones...), incoming}, err
	})
	if err != nil {
		return nil, err
	}
	c, hidden := l.classify(p)
	p.index.load(c)
	return hidden, nil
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

// classify splits a listing into index entries and hidden snapshots.
func (l listing) classify(p *pool) (indexContents, []record.HiddenSnapshot) {
	c := indexContents{
		snapshots: map[volume.SnapshotID]location{}, names: map[string]volume.SnapshotID{},
		tombstones: map[string]*record.Volume{}, origins: map[string]string{}, copies: map[volume.ID]bool{},
		incoming: map[volume.ID]bool{},
	}
	keys := map[string]string{} // maps a dataset name to its record.key
	note := func(rec *record.Volume) {
		keys[rec.Dataset.Name] = rec.IndexKey()
		if rec.Source.Origin != "" {
			c.origins[rec.IndexKey()] = rec.Source.Origin
		}
	}
	for _, rec := range l.volumes {
		note(rec)
		if rec.Source != (record.Source{}) {
			c.copies[rec.ID] = true
		}
	}
	for _, d := range l.tombstones {
		id, ok := p.VolumeOf(d.Name)
		if !ok {
			continue
		}
		if rec, ours := record.Read(id, d); ours {
			note(rec)
			c.tombstones[rec.IndexKey()] = rec
		}
	}
	for _, d := range l.incoming {
		whole, _ := zfs.ParsePartialName(d.Name) // the name of a complete copy is returned unchanged
		component := strings.TrimPrefix(whole, p.Dataset(record.IncomingDir)+"/")
		c.incoming[volume.ID{Pool: p.Name, Component: component}] = true
	}
	var own []record.HiddenSnapshot
	for _, d := range l.snapshots {
		dataset, name, _ := zfs.CutSnapshot(d.Name)
		volume, ok := p.VolumeOf(dataset)
		if !ok {
			continue
		}
		if record.IsHiddenName(name) {
			own = append(own, record.HiddenSnapshot{Name: d.Name, Volume: volume})
			continue
		}
		id, ok := p.SnapshotID(d.Name)
		if !ok {
			continue
		}
		if n, ours := record.ReadSnapshot(id, d); ours {
			at := locationOf(n)
			at.uuid = keys[dataset]
			if other, twice := c.snapshots[id]; twice {
				if dataset == p.Dataset(id.Volume.Component) {
					at = other
				}
				at.replicated = true
			}
			c.snapshots[id] = at
			if at.group == "" {
				c.names[id.Component] = id
			}
		}
	}
	return c, own
}
