package health

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// LocalSpace returns the space of the filesystems that have a local writer. It reads each again, because a cached
// listing does not follow the writes. It normally starts no process.
func (ob *Observer) LocalSpace(ctx context.Context, p *pool.Pool, records []*record.Volume) (map[volume.ID]*report.Space, error) {
	records = slices.DeleteFunc(slices.Clone(records), func(r *record.Volume) bool { return !r.HasLocalWriter() })
	if len(records) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, pool.StepTimeout)
	defer cancel()
	return op.Get(ctx, ob.pools.Read("read the space of local volumes", p.Name), func(ctx context.Context) (map[volume.ID]*report.Space, error) {
		all := map[volume.ID]*report.Space{}
		for _, r := range records {
			space, err := ob.cfg.ZFS.Space(ctx, r.Dataset.Name)
			if err == nil {
				all[r.ID] = &report.Space{SizeBytes: space.RefquotaBytes, AvailableBytes: space.AvailableBytes}
			} else if err := fault.IgnoreNotFound(pool.WrapError(err, "read the free space of volume %s", r.ID)); err != nil {
				return nil, err
			}
		}
		return all, nil
	})
}
