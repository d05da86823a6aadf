package localaccess

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// inUse returns the volumes of a pool that this host has granted, or would grant. records can be empty.
func (l *Local) inUse(p *pool.Pool, records []*record.Volume) ([]grant.Grant, error) {
	if l == nil {
		return nil, nil
	}
	list, err := l.Grants.List(p.Name)
	for _, r := range records {
		isListed := slices.ContainsFunc(list, func(g grant.Grant) bool { return g.VolumeID == r.ID.String() })
		isForeign, hostErr := l.IsFromOtherHost(p, r)
		err = errors.Join(err, hostErr)
		if r.ID.Pool != p.Name || isListed {
			continue
		}
		isPublishedHere := r.LocalNode() != "" && !isForeign
		if isPublishedHere || l.HasGrant(r) {
			list = append(list, grantOf(p, r))
		}
	}
	return list, err
}

// CheckMovable returns fault.Precondition with the names of the pods that keep a pool on this host. Without records,
// it misses a publication that has no grant yet.
func (l *Local) CheckMovable(ctx context.Context, p *pool.Pool, records []*record.Volume) error {
	list, err := l.inUse(p, records)
	if len(list) == 0 {
		return err
	}
	var names []string
	for _, g := range list {
		users, usersErr := l.Machine.Users(ctx, g)
		names, err = append(names, g.VolumeID+" by "+cmp.Or(volume.ShortList(users), "node "+g.Node)), errors.Join(err, usersErr)
	}
	return errors.Join(fault.New(fault.Precondition, "a local mount cannot follow its pool, and these volumes are used locally: %s; stop their pods, or run them on other nodes", strings.Join(names, "; ")), err)
}

// CheckNoReaders returns fault.Precondition if a process has kept a file of a former local pod, because `zpool export`
// would fail without naming it.
func (l *Local) CheckNoReaders(ctx context.Context, p *pool.Pool, records []*record.Volume) error {
	if l == nil || p.Failover != nil || len(records) == 0 {
		return nil
	}
	var datasets []string
	for _, r := range records {
		datasets = append(datasets, r.Dataset.Name)
	}
	readers, err := l.Machine.FormerReaders(ctx, datasets)
	if len(readers) > 0 {
		return fault.New(fault.Precondition, "pool %q cannot be exported while files of its volumes are open in %s: stop or restart that", p.Name, volume.ShortList(readers))
	}
	return err
}

// EvictAll kills the local users of a pool that this host no longer serves. records can be empty.
func (l *Local) EvictAll(ctx context.Context, p *pool.Pool, records []*record.Volume) error {
	list, err := l.inUse(p, records)
	errs := make([]error, len(list))
	var all sync.WaitGroup // a hung process must not let the users of other volumes write on
	for i, g := range list {
		all.Go(func() {
			errs[i] = l.Machine.Evict(ctx, g)
			if at := slices.IndexFunc(records, func(r *record.Volume) bool { return r.ID.String() == g.VolumeID }); at >= 0 && errs[i] == nil {
				errs[i] = l.saveWrites(ctx, p, records[at], g)
			}
		})
	}
	all.Wait()
	return errors.Join(append(errs, err)...)
}
