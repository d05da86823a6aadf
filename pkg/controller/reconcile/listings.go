package reconcile

import (
	"context"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/listing"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// EventSource returns the event queue of the ZFS module. It is implemented by *zfs.Client.
type EventSource interface {
	Events(ctx context.Context) ([]zfs.Event, error)
}

func newListings(z listing.ZFS, pools *pool.Set) map[*pool.Pool]*listing.Cache {
	all := map[*pool.Pool]*listing.Cache{}
	for _, p := range pools.All() {
		all[p] = listing.New(z, p.Parent)
	}
	return all
}

// updateListings discards the cached listings that may be stale. The pass must already track
// the changes of calls, and must call the result before it lists the snapshots of a pool.
func (rc *Reconciler) updateListings(ctx context.Context) (beforeSnapshots func(*pool.Pool)) {
	// A cached listing is as old as the events, so the indexes must keep every change from now on.
	for p := range rc.listings {
		p.Index.Begin()
	}
	events := sync.OnceValue(func() []zfs.Event { return rc.readEvents(ctx) })
	update := func(p *pool.Pool) { rc.listings[p].Update(events(), p.CountChanges()) }
	if !slices.ContainsFunc(rc.pools.All(), func(p *pool.Pool) bool { return p.Err() == nil }) {
		// Nodes may be waiting for their exports, so read the events after those. The next pass can
		// then keep the listing of snapshots.
		for _, cache := range rc.listings {
			cache.Empty()
		}
		return update
	}
	hadErrors := rc.Last().HasExportErrors()
	for p, cache := range rc.listings {
		update(p)
		if p.Err() != nil {
			cache.Empty()
		}
		// The cause may be a change that posts no event, such as a new volsize.
		if hadErrors {
			cache.ForgetDatasets()
		}
	}
	return func(*pool.Pool) {}
}

// readEvents returns nil if the events are unknown.
func (rc *Reconciler) readEvents(ctx context.Context) []zfs.Event {
	if rc.cfg.Events == nil {
		return nil
	}
	defer rc.heartbeat.Beat()
	limited, cancel := context.WithTimeout(ctx, rc.cfg.Operation)
	defer cancel()
	queue, err := op.Get(limited, rc.pools.Exclusive("read events", "events"), rc.cfg.Events.Events)
	if ctx.Err() == nil && rc.logOnce.IsNewError("events", err) {
		rc.cfg.Log.WithError(err).Warn("cannot read the ZFS events, so each reconcile lists the pools")
	}
	return queue
}
