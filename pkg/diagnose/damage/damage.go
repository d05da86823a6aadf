// Package damage finds the volumes in which ZFS has recorded permanent errors, on active pools and on standbys. It only
// reads what a scrub or a failed read has left in a pool's error log, so it reads no data itself.
package damage

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ZFS is the part of zfs.Client that a Finder uses.
type ZFS interface {
	PoolState(ctx context.Context, dataset string) (string, error)
	Damage(ctx context.Context, dataset string) (zfs.Damage, error)
}

// Finder reads the error logs of a host's pools.
type Finder struct {
	ZFS ZFS
	// Pools has all pools of the host, because several can share a ZFS pool.
	Pools []record.Layout
}

// Find returns the damage of a pool. A pool that is not imported has none.
func (f Finder) Find(ctx context.Context, pool record.Layout) (status.Damage, error) {
	found := status.Damage{Pool: pool.Name, Zpool: zfs.PoolOf(pool.Parent)}
	// The state never blocks. A request for the log would open a pool that is only in zpool.cache (spa_open_common in module/zfs/spa.c).
	switch state, err := f.ZFS.PoolState(ctx, pool.Parent); {
	case errors.Is(err, zfs.ErrNotExist):
		return found, nil
	case err != nil:
		return found, err
	case state == zfs.Suspended:
		return found, zfs.ErrSuspended
	}
	log, err := f.ZFS.Damage(ctx, pool.Parent)
	found.InMetadata, found.HasUnnamed = log.InMetadata, log.HasUnnamed
	for _, name := range log.Datasets {
		dataset, _, _ := strings.Cut(name, "@")
		component, isOwn := strings.CutPrefix(dataset, pool.Parent+"/")
		isOfOtherPool := !isOwn && slices.ContainsFunc(f.Pools, func(l record.Layout) bool { return strings.HasPrefix(dataset, l.Parent+"/") })
		if isOwn && volume.ValidComponent(component) {
			found.Volumes = append(found.Volumes, volume.ID{Pool: pool.Name, Component: component}.String())
		} else if !isOfOtherPool {
			found.Datasets = append(found.Datasets, dataset)
		}
	}
	slices.Sort(found.Volumes)
	slices.Sort(found.Datasets)
	found.Volumes, found.Datasets = slices.Compact(found.Volumes), slices.Compact(found.Datasets)
	return found, err
}
