package orphan

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// Skipped identifies a dataset that belongs to this driver but cannot be recovered as a volume. Why
// gives the reason.
type Skipped struct{ Dataset, Why string }

// ListRecoverable lists the recoverable volumes of all pools, sorted by ID. It also returns
// the datasets that it skipped, such as tombstones, unfinished copies and damaged volumes.
//
// ListRecoverable changes nothing and runs three commands per pool. If a pool cannot be
// read, it returns an error together with the results from the other pools.
func (f *Finder) ListRecoverable(ctx context.Context) ([]record.Recoverable, []Skipped, error) {
	var all []record.Recoverable
	var skipped []Skipped
	var errs []error
	for _, p := range f.pools.All() {
		found, err := f.poolRecoverable(ctx, p)
		all, skipped, errs = append(all, found.volumes...), append(skipped, found.skipped...), append(errs, err)
	}
	slices.SortFunc(all, func(a, b record.Recoverable) int { return strings.Compare(a.ID, b.ID) })
	slices.SortFunc(skipped, func(a, b Skipped) int { return strings.Compare(a.Dataset, b.Dataset) })
	return all, skipped, errors.Join(errs...)
}

// Recoverable describes one volume. Like ListRecoverable, it needs no open pool.
func (f *Finder) Recoverable(ctx context.Context, volumeID string) (record.Recoverable, error) {
	id, err := f.pools.ParseVolumeID(volumeID)
	if err != nil {
		return record.Recoverable{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, f.cfg.Operation)
	defer cancel()
	d, err := f.cfg.ZFS.Get(ctx, f.pools.Find(id.Pool).Dataset(id.Component))
	if err != nil {
		return record.Recoverable{}, pool.WrapError(err, "read volume %s", id)
	}
	r, ours := record.Read(id, d)
	if !ours {
		return record.Recoverable{}, record.ForeignDatasetError(id, d)
	}
	v, why := r.Recoverable()
	if why != "" {
		return v, fault.New(fault.Precondition, "cannot describe volume %s: %s", id, why)
	}
	return v, nil
}

// recovery holds the results of ListRecoverable for one pool.
type recovery struct {
	volumes []record.Recoverable
	skipped []Skipped
}

func (f *Finder) poolRecoverable(ctx context.Context, p *pool.Pool) (recovery, error) {
	if _, err := f.observer.ObserveAvailablePool(ctx, p); err != nil {
		return recovery{}, err
	}
	return op.Get(ctx, f.pools.Read("list volumes", p.Name), func(ctx context.Context) (found recovery, err error) {
		parent, err := p.ReadParent(ctx)
		if err != nil {
			return found, err
		}
		records, err := p.ListVolumes(ctx)
		if err != nil {
			return found, err
		}
		list, err := f.cfg.ZFS.Inventory(ctx, p.Parent)
		if err != nil {
			return found, pool.WrapParentError(p, err, "list the datasets of pool %q", p.Name)
		}
		for _, rec := range records {
			if v, why := rec.Recoverable(); why != "" {
				found.skipped = append(found.skipped, Skipped{rec.Dataset.Name, why})
			} else {
				v.Zone = record.ReadZone(parent) // the listing omits inherited properties
				found.volumes = append(found.volumes, v)
			}
		}
		found.skipped = append(found.skipped, skippedDatasets(p, record.GroupDescendants(list))...)
		return found, nil
	})
}

// skippedDatasets returns the datasets that have a volume's ZFS properties but cannot be
// used as volumes. An example is the dataset of a deleted volume.
func skippedDatasets(p *pool.Pool, found record.Descendants) (skipped []Skipped) {
	for _, d := range found.Datasets {
		if !record.IsMarked(d) {
			continue
		}
		if o, orphan := classify(p, d, found); orphan {
			skipped = append(skipped, Skipped{d.Name, o.Why})
		}
	}
	return skipped
}

// ListRecoverableIn is like ListRecoverable for one pool. The results are not sorted.
func (f *Finder) ListRecoverableIn(ctx context.Context, p *pool.Pool) ([]record.Recoverable, []Skipped, error) {
	found, err := f.poolRecoverable(ctx, p)
	return found.volumes, found.skipped, err
}
