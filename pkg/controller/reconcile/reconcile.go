package reconcile

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Reconcile runs one pass that updates the kernel's exports to match the stored
// publications. The returned error lists every unusable pool and server. A failure that
// affects only one volume is logged and not returned.
func (rc *Reconciler) Reconcile(ctx context.Context) error {
	state := newRound(rc.publisher.ReadTables(ctx))
	rc.heartbeat.Beat()
	var errs []error
	for _, protocol := range rc.publisher.Protocols() {
		if err := state.before[protocol].Down; err != nil {
			errs = append(errs, err)
		}
	}
	var none error
	if len(errs) == len(rc.publisher.Protocols()) {
		none = errors.Join(errs...)
	}
	rc.mu.Lock()
	rc.servers = none
	rc.mu.Unlock()
	defer rc.pools.TrackChanges()()
	rc.updateListings(ctx)
	known, listed := map[string]*record.Volume{}, map[volume.ID]bool{}
	complete := true
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, p := range rc.pools.All() {
		group.Go(func() {
			if away, stale := rc.isAway(ctx, p); away {
				mu.Lock()
				defer mu.Unlock()
				complete = complete && stale
				return
			}
			records, err := rc.reconcilePool(ctx, p, state)
			state.recordPool(p.Name, records, err)
			state.recordMissingKeys(p, records)
			mu.Lock()
			defer mu.Unlock()
			if err := errors.Join(err, rc.publisher.ClaimDamaged(ctx, records, known)); err != nil {
				errs = append(errs, err)
				complete = false
			}
			for _, rec := range records {
				known[rec.UUID], listed[rec.ID] = rec, true
			}
		})
	}
	group.Wait()
	if complete {
		state.lost = rc.pools.Publications().Prune(func(id volume.ID) bool { return listed[id] })
	}
	rc.removeStray(ctx, state, known, complete)
	rc.reportForeign(ctx)
	rc.heartbeat.Beat()
	var holders []*record.Volume
	for _, p := range rc.pools.All() {
		holders = slices.Concat(holders, state.records[p.Name], p.Index.ListTombstones())
	}
	rc.keys.Probe(ctx, holders)
	rc.heartbeat.Beat()
	slices.SortFunc(errs, func(x, y error) int { return strings.Compare(x.Error(), y.Error()) })
	err := errors.Join(errs...)
	rc.storeResult(ctx, state, err)
	rc.pools.SetAllRead(err == nil)
	return err
}

// reconcilePool opens the pool and exports its published volumes. Once the volumes have been
// listed, reconcilePool returns all of them, even if a later step fails.
//
// The operation timeout applies to opening the pool. The listing timeout, which can be
// longer, applies to each listing.
func (rc *Reconciler) reconcilePool(ctx context.Context, p *pool.Pool, state *round) ([]*record.Volume, error) {
	before := p.ImportState()
	one, cancel := context.WithTimeout(ctx, rc.cfg.Operation)
	defer cancel()
	if err := p.Open(one); err != nil {
		return nil, p.HandlePoolTimeout(err)
	}
	rc.heartbeat.Beat()
	listCtx, cancel := context.WithTimeout(ctx, rc.pools.ListTimeout(p.Name))
	defer cancel()
	early := rc.newEarlyTargets(p, state)
	read := early.reader(ctx)
	children, err := op.Get(listCtx, rc.pools.Read("list", p.Name), func(ctx context.Context) (index.Listing, error) { return p.ListChildren(ctx, read) })
	if err != nil {
		early.finish(ctx)
		return nil, p.HandleListTimeout(ctx, err)
	}
	rc.heartbeat.Beat()
	records := children.Volumes
	err = rc.unlockAndExport(ctx, p, early.others(records), state)
	early.finish(ctx)
	if err != nil {
		return records, err
	}
	rc.recordRestored(ctx, p, before, records, state)
	listCtx, cancel = context.WithTimeout(ctx, rc.pools.ListTimeout(p.Name))
	defer cancel()
	hidden, err := p.ReadIndex(listCtx, rc.listings[p], children)
	if err != nil {
		return records, p.HandleListTimeout(ctx, err)
	}
	rc.heartbeat.Beat()
	rc.reclaimer.Sweep(ctx, p, hidden)
	return records, nil
}

// reconcileVolumes exports the published volumes of a pool. It logs and skips damaged
// volumes.
func (rc *Reconciler) reconcileVolumes(ctx context.Context, records []*record.Volume, state *round) error {
	// Read the mount table once. Reading it for each volume would take quadratic time.
	mounts, err := rc.cfg.Host.Mounts(ctx)
	if err != nil {
		return err
	}
	var alone, shared []*record.Volume
	for _, rec := range records {
		if rec.Err != nil {
			if rc.logOnce.IsNewError(rec.ID.String(), rec.Err) {
				rc.pools.Log(rec.ID).WithError(rec.Err).Error("volume is not usable")
			}
			continue
		}
		// Skip a volume without publications, unless the cache says that it is published. In that
		// case, someone removed the publications by hand, or an RPC is adding one right now.
		// reconcileVolume locks the volume and handles both cases.
		holder, _ := rc.pools.Publications().Holder(rec.UUID)
		switch _, mounted := mounts[rec.Dataset.Name]; {
		case len(rec.Publications) == 0 && holder != rec.ID:
		case rec.Params.Kind() == volume.Filesystem && mounted && !state.before[rec.Params.Protocol].ByUUID[rec.UUID].Complete:
			shared = append(shared, rec)
		default:
			alone = append(alone, rec)
		}
	}
	var both sync.WaitGroup
	both.Go(func() { rc.reconcileEach(ctx, alone, reconcileWorkers, mounts, state) })
	both.Go(func() { rc.reconcileEach(ctx, shared, reconcileShared, mounts, state) })
	both.Wait()
	return nil
}

func (rc *Reconciler) reconcileEach(ctx context.Context, list []*record.Volume, workers int, mounts map[string]string, state *round) {
	var group errgroup.Group
	group.SetLimit(workers)
	for _, r := range list {
		group.Go(func() error {
			rc.recordExport(state, r, rc.reconcileVolume(ctx, r, mounts, rc.cfg.Exporters))
			return nil
		})
	}
	_ = group.Wait() // the goroutines always return nil
}

// recordExport stores the result of reconcileVolume, and logs an error once.
func (rc *Reconciler) recordExport(state *round, r *record.Volume, err error) {
	state.recordExportError(r.UUID, err)
	if rc.logOnce.IsNewError(r.ID.String(), err) {
		rc.pools.Log(r.ID).WithError(err).Error("cannot export published volume")
	}
}

// reconcileVolume updates a volume's export to match the volume's ZFS properties. Both r and mounts
// were read when the pool was listed. If an RPC has changed the volume since then, reconcileVolume
// reads the current state instead.
func (rc *Reconciler) reconcileVolume(ctx context.Context, r *record.Volume, mounts map[string]string, exporters map[string]export.Exporter) error {
	return rc.pools.Background("reconcile", r.ID.Pool, r.ID.String()).Do(ctx, func(ctx context.Context) error {
		p, err := rc.pools.Usable(r.ID.Pool)
		if err != nil {
			return err
		}
		where, mounted := mounts[r.Dataset.Name]
		if rc.pools.HasChanged(r.ID) {
			mounted = false
			if p, r, err = rc.pools.Load(ctx, r.ID, pool.OnlyUsable); err != nil {
				return fault.IgnoreNotFound(err)
			}
		}
		rc.pools.Publications().Update(r)
		e := exporters[r.Params.Protocol]
		if e == nil {
			return nil
		}
		if mounted && where == p.MountpointOf(r) || !r.WantsKey() {
			return rc.publisher.EnsureExport(ctx, p, r, e)
		}
		return rc.publisher.MountAndExport(ctx, p, r, e)
	})
}
