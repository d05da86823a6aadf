package orphan

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Removable returns the orphans that Remove can remove.
func Removable(list []Orphan) []Orphan {
	var some []Orphan
	for _, o := range list {
		if o.Removal == RemovalYes || o.Removal == RemovalStopped {
			some = append(some, o)
		}
	}
	return some
}

// Remove removes the given orphans, after checking that they are still orphaned. It
// never destroys a dataset recursively.
//
// Removing an orphan that is marked RemovalStopped requires the pool locks. If a running
// daemon holds the locks, Remove skips such orphans, removes the rest and returns an
// error.
func (f *Finder) Remove(ctx context.Context, wanted []Orphan) (removed []Orphan, err error) {
	lockErr := f.acquireAllPools()
	now, err := f.List(ctx)
	errs := []error{err}
	still := map[string]Orphan{}
	for _, o := range Removable(now) {
		still[o.Kind+" "+o.Name] = o
	}
	for _, w := range wanted {
		o, ok := still[w.Kind+" "+w.Name]
		if !ok {
			continue // already removed, or no longer orphaned
		}
		err := lockErr
		if o.Removal == RemovalYes || lockErr == nil {
			err = f.removeOrphan(ctx, o)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("cannot remove %s %s: %w", o.Kind, o.Name, err))
			continue
		}
		removed = append(removed, o)
	}
	return removed, errors.Join(errs...)
}

// acquireAllPools locks every pool. pool.Set.Close releases the locks. The call fails if a running
// daemon manages any of the pools.
func (f *Finder) acquireAllPools() error {
	for _, p := range f.pools.All() {
		if err := p.Acquire(); err != nil {
			return fault.New(fault.KindOr(err, fault.Unavailable), "cannot lock the pool: %w; stop the daemon and retry", err)
		}
	}
	return nil
}

func (f *Finder) removeOrphan(ctx context.Context, o Orphan) error {
	switch o.Kind {
	case KindExport, KindTarget:
		return f.cfg.Exporters[o.protocol].Remove(ctx, o.uuid)
	case KindCopy:
		return o.pool.DropIncoming(ctx, o.volume)
	}
	d, err := f.cfg.ZFS.Get(ctx, o.Name)
	if errors.Is(err, zfs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return pool.WrapError(err, "read %s", o.Name)
	}
	err = f.destroyer.Destroy(ctx, &record.Volume{ID: o.volume, Dataset: d})
	if errors.Is(err, zfs.ErrNotExist) {
		return nil
	}
	return pool.WrapError(err, "destroy %s", o.Name)
}
