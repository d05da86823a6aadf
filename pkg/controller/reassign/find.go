package reassign

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Find returns the live, deleted and evicted volumes of a claim in one pool. Unless isThorough is set, it starts
// from the index, and can miss a volume that another process has added since the last reconcile.
// Each retry of a waiting claim calls Find, so Find also holds volumes in the trash.
func (g *Registry) Find(ctx context.Context, poolName string, o volume.Owner, isThorough bool, h Holding) ([]Candidate, error) {
	p, err := g.open(ctx, poolName)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, g.pools.Operation(p.Name, lockOf("find earlier volumes", p.Name, o)), func(ctx context.Context) ([]Candidate, error) {
		if isThorough {
			all, err := g.List(ctx, p.Name)
			if err != nil {
				return nil, err
			}
			for _, c := range all {
				if c.Owner.HasClaimOf(o) {
					p.Index.SetClaim(c.Dataset, index.Claim{Owner: c.Owner, Assignment: c.Assignment})
				}
			}
		}
		return g.findAndHold(ctx, p, o, h)
	})
}

func (g *Registry) open(ctx context.Context, name string) (*pool.Pool, error) {
	p, err := g.pools.Usable(name)
	if err != nil {
		return nil, fault.Pending(err)
	}
	return p, g.pools.AwaitSnapshots(ctx, name)
}

// find needs the claim's lock. It also locks the volumes, because a deletion or a restore renames them.
func (g *Registry) find(ctx context.Context, p *pool.Pool, o volume.Owner) ([]Candidate, error) {
	return g.findAndHold(ctx, p, o, HoldLast)
}

func (g *Registry) findAndHold(ctx context.Context, p *pool.Pool, o volume.Owner, h Holding) ([]Candidate, error) {
	before, err := p.Index.DatasetsOf(p.Name, o)
	if err != nil {
		return nil, err
	}
	spec := op.Spec{What: "read earlier volumes", Background: true, Wait: pool.LockWait}
	for dataset := range before {
		id, _ := p.VolumeOf(dataset)
		spec.Shared = append(spec.Shared, id.String())
	}
	return op.Get(ctx, g.pools.Operation(p.Name, spec), func(ctx context.Context) (list []Candidate, err error) {
		var records []*record.Volume
		for _, dataset := range slices.Sorted(maps.Keys(before)) {
			d, err := g.zfs.Lookup(ctx, dataset)
			if err != nil && !errors.Is(err, zfs.ErrNotExist) {
				return nil, pool.WrapParentError(p, err, "read %s", dataset)
			}
			if r, c := parse(p, d); c.Owner.HasClaimOf(o) {
				list, records = append(list, c), append(records, r)
			}
		}
		g.hold(ctx, list, records, h)
		// An eviction writes its note first, so this order misses no volume.
		evictions, err := g.bin.ReadNotes(ctx, p, record.Evicted)
		if err != nil {
			return nil, err
		}
		if after, err := p.Index.DatasetsOf(p.Name, o); !maps.EqualFunc(before, after, func(a, b index.Claim) bool { return a.Owner == b.Owner }) || err != nil {
			return nil, cmp.Or(err, changedError(o))
		}
		return withNotes(list, record.Evicted, evictions, o), nil
	})
}

// WithExpired adds a claim's expired volumes to the result of Find. They cannot be taken, and need not be in an Order.
// An expiry writes its note first, so this order misses no volume.
func (g *Registry) WithExpired(ctx context.Context, poolName string, o volume.Owner, found []Candidate) ([]Candidate, error) {
	p, err := g.open(ctx, poolName)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, g.pools.Read("find expired volumes", p.Name), func(ctx context.Context) ([]Candidate, error) {
		notes, err := g.bin.ReadNotes(ctx, p, record.Expired)
		return withNotes(found, record.Expired, notes, o), err
	})
}

func withNotes(list []Candidate, place record.Place, notes map[string]record.Note, o volume.Owner) []Candidate {
	for _, uuid := range slices.Sorted(maps.Keys(notes)) {
		if e := notes[uuid]; e.Owner.HasClaimOf(o) && !slices.ContainsFunc(list, func(c Candidate) bool { return c.UUID == uuid }) {
			list = append(list, Candidate{
				Place: place, Volume: e.Volume, UUID: uuid, Owner: e.Owner, Assignment: e.Assignment,
				HasRebind: true, Time: e.Deleted, Restored: record.Restored{Predecessors: e.Predecessors, Use: e.Use}, Choice: e.Choice,
			})
		}
	}
	return list
}

// parse returns zero values unless d is a live volume or in the trash.
func parse(p *pool.Pool, d zfs.Dataset) (*record.Volume, Candidate) {
	id, isValid := p.VolumeOf(d.Name)
	r, isOurs := record.Read(id, d)
	isLive := d.Name == p.Dataset(id.Component)
	if !isValid || !isOurs || r.Params.Ephemeral {
		return nil, Candidate{}
	}
	if isInTrash := r.Trash != nil; !isLive && !isInTrash {
		return nil, Candidate{}
	}
	c := CandidateOf(r)
	if !isLive {
		c.Place, c.Time = record.InTrash, r.Trash.At
	}
	return r, c
}

// List reads the volumes of a pool and of its trash.
func (g *Registry) List(ctx context.Context, poolName string) ([]Candidate, error) {
	p, err := g.open(ctx, poolName)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, g.pools.Read("list", p.Name), func(ctx context.Context) (list []Candidate, err error) {
		children, err := g.zfs.ScanChildren(ctx, p.Parent, func(zfs.Dataset) {})
		if err != nil {
			return nil, pool.WrapParentError(p, err, "list pool %q", p.Name)
		}
		deleted, err := p.ListHidden(ctx, record.TombstoneDir)
		for _, d := range append(children, deleted...) {
			if r, c := parse(p, d); r != nil {
				list = append(list, c)
			}
		}
		return list, err
	})
}

// Peek returns the ID, owner and assignment of a claim's live volumes from the index. It starts no process.
func (g *Registry) Peek(ctx context.Context, poolName string, o volume.Owner) (list []Candidate, err error) {
	p, err := g.open(ctx, poolName)
	if err != nil {
		return nil, err
	}
	found, err := p.Index.DatasetsOf(p.Name, o)
	for dataset, c := range found {
		if id, _ := p.VolumeOf(dataset); dataset == p.Dataset(id.Component) {
			list = append(list, Candidate{Place: record.InPool, Volume: id.String(), Owner: c.Owner, Assignment: c.Assignment})
		}
	}
	return list, err
}
