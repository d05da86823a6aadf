package dispatch

import (
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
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
