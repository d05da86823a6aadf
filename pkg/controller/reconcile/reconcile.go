package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/choose"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Reconcile runs one pass that updates the kernel's exports to match the stored
// publications. The returned error lists every unusable pool and server. A failure that
// affects only one volume is logged and not returned.
func (rc *Reconciler) Reconcile(ctx context.Context) error { return rc.reconcile(ctx, func() {}) }

// reconcile calls restored once the exports are correct. The listings of snapshots, which can take
// minutes, may still be running then.
func (rc *Reconciler) reconcile(ctx context.Context, restored func()) error {
	defer rc.pools.TrackChanges()() // before the exports are read, because a call outdates that reading too
	isNFSStarting := rc.isNFSStarting()
	state := newPass(rc.publisher.ReadTables(ctx))
	state.wasNFSStarting = isNFSStarting
	rc.heartbeat.Beat()
	errs := rc.recordServers(state)
	state.beforeSnapshots = rc.updateListings(ctx)
	// Each pool lists its snapshots as soon as it is restored, whatever the other pools do.
	var restoring, indexing sync.WaitGroup
	restoring.Add(len(rc.pools.All()))
	for _, p := range rc.pools.All() {
		indexing.Go(func() { rc.reconcilePool(ctx, p, state, sync.OnceFunc(restoring.Done)) })
	}
	restoring.Wait()
	if state.wasNFSStarting { // otherwise the result would report a server that is down
		state.before = rc.publisher.ReadTables(ctx)
		errs = rc.recordServers(state)
	}
	rc.finishRestore(ctx, state)
	restored()
	indexing.Wait()
	downServers := len(errs)
	errs = slices.AppendSeq(append(errs, state.unclaimed...), maps.Values(state.errs))
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	state.onlyServersFailed = downServers > 0 && downServers == len(errs)
	slices.SortFunc(errs, func(x, y error) int { return strings.Compare(x.Error(), y.Error()) })
	err := errors.Join(errs...)
	rc.storeResult(ctx, state, err)
	rc.pools.SetAllRead(err == nil)
	return err
}

// recordServers returns the errors of the servers that are down, and updates the result of Ready.
func (rc *Reconciler) recordServers(state *pass) []error {
	var errs []error
	for _, protocol := range rc.publisher.Protocols() {
		if err := state.before[protocol].Down; err != nil {
			errs = append(errs, err)
		}
	}
	var none error
	if len(errs) == len(rc.publisher.Protocols()) {
		none = fmt.Errorf("%w; a single machine needs no server if you set localOnly", errors.Join(errs...))
	}
	rc.mu.Lock()
	rc.servers = none
	rc.mu.Unlock()
	return errs
}

// finishRestore runs the steps that need the volumes of all pools.
func (rc *Reconciler) finishRestore(ctx context.Context, state *pass) {
	known, listed := map[string]*record.Volume{}, map[volume.ID]bool{}
	complete := !state.unread.Load()
	var keyed []*record.Volume
	for _, p := range rc.pools.All() {
		records := state.records[p.Name]
		if err := rc.publisher.ClaimDamaged(ctx, records, known); err != nil {
			state.unclaimed, complete = append(state.unclaimed, err), false
		}
		for _, rec := range records {
			known[rec.ExportID], listed[rec.ID] = rec, true
		}
		keyed = slices.Concat(keyed, records, p.Index.ListTombstones())
	}
	if complete {
		state.lost = rc.pools.Publications().Prune(func(id volume.ID) bool { return listed[id] })
	}
	rc.removeStray(ctx, state, known, complete)
	rc.reportForeign(ctx)
	rc.heartbeat.Beat()
	rc.keys.Probe(ctx, keyed)
	rc.heartbeat.Beat()
}

// reconcilePool opens the pool and exports its published volumes. It then calls restored, lists the
// snapshots and sweeps the pool. It also calls restored if it skips the pool or fails.
//
// The operation timeout applies to opening the pool. The listing timeout, which can be
// longer, applies to each listing.
func (rc *Reconciler) reconcilePool(ctx context.Context, p *pool.Pool, state *pass, restored func()) {
	defer restored()
	if away, stale := rc.isAway(ctx, p); away {
		state.recordPoolError(p, p.ImportState().Refusal)
		if p.ImportState().Refusal != nil { // removeStray removes its exports
			rc.closeGates(ctx, p, rc.publisher.Protocols(), rc.publisher.CloseGate)
		}
		if !stale {
			state.unread.Store(true)
		}
		return
	}
	before := p.ImportState()
	one, cancel := context.WithTimeout(ctx, rc.cfg.Operation)
	defer cancel()
	if p.Err() != nil { // once the pool is open, a call can create its first export
		rc.closeGates(one, p, rc.publisher.Protocols(), rc.publisher.CloseIdleGate)
	}
	if err := p.Open(one); err != nil {
		state.recordPool(p, nil, p.HandlePoolTimeout(err))
		return
	}
	rc.heartbeat.Beat()
	datasets, err := rc.restorePool(ctx, p, before, state)
	state.recordPool(p, datasets.Volumes, err)
	if err != nil {
		return
	}
	p.Index.Preload(p.Layout, datasets)
	indexed := p.Index.Expect()
	restored()
	state.beforeSnapshots(p)
	listCtx, cancel := context.WithTimeout(ctx, rc.pools.ListTimeout(p.Name))
	defer cancel()
	hidden, err := p.ReadIndex(listCtx, rc.listings[p], datasets)
	indexed()
	if err != nil {
		state.recordPoolError(p, p.HandleListTimeout(ctx, err))
		return
	}
	rc.heartbeat.Beat()
	if err := rc.cfg.FinishExchange(ctx, p); err != nil {
		state.recordPoolError(p, fmt.Errorf("cannot finish the replacement of volumes in pool %q: %w", p.Name, err))
	}
	rc.cfg.FinishRollbacks(ctx, datasets.Volumes)
	choose.Chooser{ZFS: rc.cfg.ZFS, Pools: rc.pools}.Upgrade(ctx, p, datasets.Volumes)
	rc.reclaimer.Sweep(ctx, p, hidden, rc.listings[p].TakeTombstoneChanges())
}

// restorePool exports the published volumes of an open pool, and returns its datasets. Once the
// volumes have been listed, the result has all of them, even if a later step fails.
func (rc *Reconciler) restorePool(ctx context.Context, p *pool.Pool, before pool.ImportState, state *pass) (index.Listing, error) {
	listCtx, cancel := context.WithTimeout(ctx, rc.pools.ListTimeout(p.Name))
	defer cancel()
	early := rc.newEarlyTargets(p, state)
	children, err := op.Get(listCtx, rc.pools.Read("list", p.Name), early.lister(ctx))
	if err != nil {
		early.finish(ctx)
		return index.Listing{}, p.HandleListTimeout(ctx, err)
	}
	rc.heartbeat.Beat()
	if err := rc.restoreVolumes(ctx, early, before, children.Volumes); err != nil {
		return children, err
	}
	listCtx, cancel = context.WithTimeout(ctx, rc.pools.ListTimeout(p.Name))
	defer cancel()
	all, err := p.AddHidden(listCtx, rc.listings[p], children)
	if err != nil {
		return children, p.HandleListTimeout(ctx, err)
	}
	rc.heartbeat.Beat()
	return all, nil
}

// reconcileVolumes exports the published volumes of a pool. It logs and skips damaged
// volumes.
func (rc *Reconciler) reconcileVolumes(ctx context.Context, records []*record.Volume, state *pass) error {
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
		publishedID, _ := rc.pools.Publications().VolumeWith(rec.ExportID)
		switch _, mounted := mounts[rec.Dataset.Name]; {
		case len(rec.Publications) == 0 && publishedID != rec.ID:
		case rec.Params.Kind() == volume.Filesystem && mounted && !state.before[rec.Params.Protocol].ByUUID[rec.ExportID].Complete:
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

func (rc *Reconciler) reconcileEach(ctx context.Context, list []*record.Volume, workers int, mounts map[string]string, state *pass) {
	var group errgroup.Group
	group.SetLimit(workers)
	for _, r := range list {
		group.Go(func() error {
			rc.recordExport(state, r, rc.reconcileVolume(ctx, r, mounts, rc.cfg.Exporters, state.recentSurvey(r.Params.Protocol)))
			return nil
		})
	}
	_ = group.Wait() // the goroutines always return nil
}

// recordExport stores the result of reconcileVolume, and logs an error once.
func (rc *Reconciler) recordExport(state *pass, r *record.Volume, err error) {
	state.recordExportError(r.UUID, err)
	if rc.logOnce.IsNewError(r.ID.String(), err) {
		rc.pools.Log(r.ID).WithError(err).Error("cannot export published volume")
	}
}

// reconcileVolume updates a volume's export to match the volume's ZFS properties. r, mounts and
// the optional surveyed hold readings from earlier in the pass. If an RPC has changed the volume since
// then, reconcileVolume reads the current state instead.
func (rc *Reconciler) reconcileVolume(ctx context.Context, r *record.Volume, mounts map[string]string, exporters map[string]export.Exporter, surveyed export.Exporter) error {
	return rc.pools.Background("reconcile", r.ID.Pool, r.ID.String()).Do(ctx, func(ctx context.Context) error {
		p, err := rc.pools.Usable(r.ID.Pool)
		if err != nil {
			return err
		}
		where, mounted := mounts[r.Dataset.Name]
		if rc.pools.HasChanged(r.ID) {
			mounted, surveyed = false, nil
			if p, r, err = rc.pools.Load(ctx, r.ID, pool.OnlyUsable); err != nil {
				return fault.IgnoreNotFound(err)
			}
		}
		rc.pools.Publications().Update(r)
		e := cmp.Or(surveyed, exporters[r.Params.Protocol])
		if e == nil {
			return nil
		}
		isMountedInPlace := mounted && where == p.MountpointOf(r)
		if isMountedInPlace || !r.WantsKey() {
			return rc.publisher.EnsureExport(ctx, p, r, e)
		}
		return rc.publisher.MountAndExport(ctx, p, r, e)
	})
}
