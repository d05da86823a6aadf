package trash

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// Contents lists the volumes in the trash of all readable pools.
type Contents struct {
	// Entries is sorted by pool and then by the time of deletion.
	Entries []report.TrashEntry `json:"entries"`
	// Unreadable holds the error of each pool that is missing from Entries.
	Unreadable []string `json:"unreadable"`
	// NeedsUUID makes Find accept only IDs and UUIDs, because a missing host may have another volume of a claim.
	NeedsUUID bool `json:"-"`
}

// Err returns an error if the list is incomplete.
func (l Contents) Err() error {
	if len(l.Unreadable) == 0 {
		return nil
	}
	return fault.New(fault.Unavailable, "%s", strings.Join(l.Unreadable, "; "))
}

// Find returns the one entry that has the given ID, UUID, PersistentVolume or claim.
func (l Contents) Find(name string) (report.TrashEntry, error) {
	name = strings.TrimSpace(name)
	var found report.TrashEntry
	var uuids []string
	for _, e := range l.Entries {
		if record.RefersTo(name, e.ID, e.UUID, e.Dataset, e.Owner) {
			found, uuids = e, append(uuids, e.UUID+" (deleted "+e.Deleted.Local().Format(time.RFC3339)+")")
		}
	}
	isNamedExactly := name == found.UUID || name == found.ID
	switch {
	case len(uuids) > 1:
		return report.TrashEntry{}, fault.New(fault.Invalid, "%q matches several deleted volumes: use one of the UUIDs %s", name, strings.Join(uuids, ", "))
	case len(uuids) == 1 && l.NeedsUUID && !isNamedExactly:
		return report.TrashEntry{}, fmt.Errorf("%q may also be in a pool that cannot be read: pass %s if you mean that volume\n%w", name, uuids[0], l.Err())
	case len(uuids) == 1:
		return found, nil
	case l.Err() != nil:
		return report.TrashEntry{}, fmt.Errorf("cannot find %q in the trash: %w", name, l.Err())
	}
	return report.TrashEntry{}, fault.New(fault.NotFound, "%q is not in the trash: use a volume from `tarn trash list`", name)
}

// List returns the deleted volumes that can be restored. It changes nothing.
func (b *Bin) List(ctx context.Context) Contents {
	all := Contents{Entries: []report.TrashEntry{}}
	for _, p := range b.pools.All() {
		list, err := b.ListPool(ctx, p)
		if err != nil {
			all.Unreadable = append(all.Unreadable, err.Error())
		}
		all.Entries = append(all.Entries, list...)
	}
	return all
}

// ListPool is like List for one pool.
func (b *Bin) ListPool(ctx context.Context, p *pool.Pool) (entries []report.TrashEntry, _ error) {
	list, err := op.Get(ctx, b.pools.Read("list trash", p.Name), func(ctx context.Context) ([]trashed, error) { return b.poolTrash(ctx, p) })
	if err != nil {
		return nil, err
	}
	for _, e := range list {
		entries = append(entries, e.TrashEntry)
	}
	return entries, nil
}

// poolTrash reads a pool's trash from ZFS. It does not use the index, because the index is
// empty outside the daemon.
func (b *Bin) poolTrash(ctx context.Context, p *pool.Pool) ([]trashed, error) {
	if _, err := p.ReadParent(ctx); err != nil {
		return nil, err
	}
	l, err := p.ListChildren(ctx, b.cfg.ZFS.Children)
	if err != nil {
		return nil, err
	}
	moved, err := p.ListHidden(ctx, record.TombstoneDir)
	if err != nil {
		return nil, err
	}
	var records []*record.Volume
	for _, d := range append(moved, l.Tombstones...) {
		id, valid := p.VolumeOf(d.Name)
		if r, ours := record.Read(id, d); valid && ours {
			records = append(records, r)
		}
	}
	return b.readTrash(ctx, p, records)
}
