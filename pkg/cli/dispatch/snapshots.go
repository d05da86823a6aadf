package dispatch

import (
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// TakeSnapshots takes a snapshot of the named volumes, or else of those of a namespace. Each pool has its own instant,
// and the failure of one does not stop the others.
func (f *Fleet) TakeSnapshots(ctx context.Context, req trash.ManualRequest, namespace string) ([]trash.Taken, error) {
	if err := req.Check(); err != nil {
		return nil, err
	}
	ids, err := f.selectVolumes(ctx, req.Volumes, namespace, nil)
	if err != nil {
		return nil, err
	}
	var pools []string
	for _, id := range ids {
		pools = append(pools, poolOf(id))
	}
	lists, errs := each(distinct(pools), func(pool string) ([]trash.Taken, error) {
		part := req
		part.Volumes = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return poolOf(id) != pool })
		return callFor(ctx, f, part.Volumes[0], api.TakeSnapshots, part)
	})
	return slices.Concat(lists...), errors.Join(errs...)
}

// findAnyVolume is like FindVolume, but also finds a deleted volume that is in the trash or has snapshots. It returns the
// name to pass on, and an ID that selects the host.
func (f *Fleet) findAnyVolume(ctx context.Context, name string) (passed, id string, _ error) {
	id, missing := f.FindVolume(ctx, name)
	if fault.Kind(missing) != fault.NotFound {
		return id, id, missing
	}
	for _, e := range f.ListTrash(ctx).Entries {
		if record.RefersTo(name, e.ID, e.UUID, e.Dataset, e.Owner) {
			return name, e.ID, nil
		}
	}
	snapshots, err := f.Snapshots(ctx)
	if i := slices.IndexFunc(snapshots, func(e report.SnapshotEntry) bool {
		dataset, _, _ := zfs.CutSnapshot(e.Dataset)
		return record.RefersTo(name, e.Volume, "", dataset, e.Owner)
	}); i >= 0 {
		return name, snapshots[i].Volume, nil
	}
	return "", "", errors.Join(missing, err)
}
