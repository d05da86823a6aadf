package publish

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

// CheckAbandoned checks that an export is safe to remove. It returns an error if the export
// belongs to a published volume outside the configured parent datasets. Another daemon
// manages such a volume, and nodes may still be using it. Locks do not always reveal that
// daemon, because it may be restarting.
func (pb *Publisher) CheckAbandoned(ctx context.Context, st export.Status) error {
	name, err := pb.DatasetAt(ctx, st.Source)
	if err != nil || name == "" {
		return err
	}
	if slices.ContainsFunc(pb.pools.All(), func(p *pool.Pool) bool { return p.Parent == path.Dir(name) }) {
		return nil
	}
	d, err := pb.cfg.ZFS.Get(ctx, name)
	if errors.Is(err, zfs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot read the exported dataset: %w", err)
	}
	if record.ExportIDOf(d) != st.UUID || !record.HasPublications(d) {
		return nil
	}
	return fault.New(fault.Precondition, "dataset %s is published but is outside the pools of this daemon: give each daemon its own `instance`, or add the pool to this daemon", name)
}

// DatasetAt returns the dataset of a device or mount point, or "".
func (pb *Publisher) DatasetAt(ctx context.Context, source string) (string, error) {
	if name, ok := zvoldev.DatasetOf(source); ok {
		return name, nil
	}
	mounts, err := pb.cfg.Host.Mounts(ctx)
	for name, dir := range mounts {
		if dir == source {
			return name, nil
		}
	}
	return "", err
}
