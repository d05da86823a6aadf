package trash

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// noteLifetime is the least time after a deletion for which a pool remembers an eviction.
const noteLifetime = 90 * 24 * time.Hour

// PrepareFor creates the dataset for the notes that a policy may need. A full pool could not create it.
func (b *Bin) PrepareFor(ctx context.Context, p *pool.Pool, policy class.Policy) error {
	if !policy.Rebind {
		return nil
	}
	return b.pools.CreateContainer(ctx, p.Dataset(record.IncomingDir))
}

// ReadEvictions returns the evicted volumes with rebind by UUID.
func (b *Bin) ReadEvictions(ctx context.Context, p *pool.Pool) (map[string]record.Eviction, error) {
	d, err := b.cfg.ZFS.Lookup(ctx, p.Dataset(record.IncomingDir))
	if errors.Is(err, zfs.ErrNotExist) {
		return nil, nil
	}
	return record.ReadEvictions(d), pool.WrapParentError(p, err, "read the evictions of pool %q", p.Name)
}

// noteEviction must succeed before a volume is destroyed early. It also removes old notes.
func (b *Bin) noteEviction(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if !r.MayRebind() {
		return nil
	}
	notes, err := b.ReadEvictions(ctx, p)
	dataset := p.Dataset(record.IncomingDir)
	if err == nil && notes == nil {
		err = b.pools.CreateContainer(ctx, dataset)
	}
	for uuid, e := range notes {
		if err == nil && time.Since(e.Deleted) > noteLifetime {
			err = b.cfg.ZFS.Inherit(ctx, dataset, volume.PropEvicted+uuid)
		}
	}
	note, invalid := r.EvictionSetting()
	if err = cmp.Or(err, invalid); err == nil {
		err = b.cfg.ZFS.Set(ctx, dataset, note)
	}
	return pool.WrapError(err, "record the eviction of volume %s for its next claim", r.ID)
}
