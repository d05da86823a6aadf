package controller

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/kms"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// startInterval is the initial delay before Run retries a failed reconcile.
const startInterval = time.Second

const (
	// maxRetry is the longest delay before Run retries a failed reconcile. The delay grows up to
	// this value, because each attempt lists every available pool and is therefore expensive.
	maxRetry = 15 * time.Second
	// watchInterval is how often Run polls the state of the pools. The interval can be short
	// because polling starts no child process.
	watchInterval = time.Second

	// reconcileWorkers is the number of volumes per pool that are reconciled concurrently.
	// Concurrency prevents a slow volume from delaying the rest.
	//
	// The number must stay small, because iSCSI targets are repaired one at a time. With many
	// workers, the last worker would exceed StepTimeout while it waits.
	reconcileWorkers = 32
	// reconcileShared replaces the reconcileWorkers limit for NFS volumes that are mounted but
	// not yet exported. This limit is high because one edit of etab exports all waiting
	// volumes.
	reconcileShared = 1024
	// heartbeatGrace is added to the command timeouts to get the time after which a reconcile is
	// considered stuck. It allows for the time spent reading kernel files.
	heartbeatGrace = time.Minute
)

// Run opens the pools and keeps the kernel's exports in sync with the publications until ctx
// ends. An unavailable pool does not block the others. Run detects an imported or resumed
// pool within a second.
func (s *Service) Run(ctx context.Context) {
	if e, ok := s.cfg.Exporters[volume.NFS].(interface{ ResumeClients(context.Context) }); ok {
		// A suspended pool can block ResumeClients, so run it in the background and do not wait for
		// it.
		go e.ResumeClients(ctx)
	}
	var pollers sync.WaitGroup
	defer pollers.Wait()
	pollers.Go(func() { s.cfg.KMS.Run(ctx) })
	for _, p := range s.pools.All() {
		pollers.Go(func() { s.reclaimer.WatchSpace(ctx, p) })
	}
	retry := startInterval
	for {
		seen := s.poolStates(ctx)
		err := s.Reconcile(ctx)
		s.mu.Lock()
		s.started = true
		s.mu.Unlock()
		pause := s.cfg.ReconcileInterval
		if s.logOnce.IsNewError("reconcile", err) {
			s.cfg.Log.WithError(err).Warn("reconcile failed")
		}
		slowest := maxRetry
		if err == nil {
			slowest = s.cfg.ReconcileInterval
		}
		if err != nil || s.Last().HasExportErrors() { // retry soon, because the cause might be temporary, such as high load after a boot
			pause = min(retry, pause)
			retry = min(2*retry, slowest)
		} else {
			retry = startInterval
		}
		changed, ended := s.waitForChange(ctx, pause, seen)
		if ended {
			return
		}
		if changed {
			retry = startInterval
		}
	}
}

// waitForChange sleeps for the given duration. It returns early if a pool's state changes, if a
// missing encryption key is loaded, if a KMS recovers from an outage or changes its key, or if ctx
// ends.
func (s *Service) waitForChange(ctx context.Context, pause time.Duration, seen string) (changed, ended bool) {
	end := time.NewTimer(pause)
	defer end.Stop()
	look := time.NewTicker(watchInterval)
	defer look.Stop()
	keys := time.NewTicker(keyInterval)
	defer keys.Stop()
	for {
		select {
		case <-look.C:
			s.heartbeat.Beat()
			if s.poolStates(ctx) != seen || s.hasKMSReturned() || slices.ContainsFunc(s.cfg.KMS, (*kms.Client).NeedsProbe) {
				return true, false
			}
		case <-keys.C:
			if s.hasNewKey(ctx) {
				return true, false
			}
		case <-end.C:
			return false, false
		case <-ctx.Done():
			return false, true
		}
	}
}

// poolStates returns the states of all pools as one comparable string. It runs no command.
func (s *Service) poolStates(ctx context.Context) string {
	var all strings.Builder
	for _, p := range s.pools.All() {
		state, err := s.cfg.Host.PoolState(ctx, p.Parent)
		if err != nil {
			state = "none"
		}
		if s.publisher.MasterKey() != nil {
			// SetMasterKey must also trigger a reconcile.
			state += "+key"
		}
		all.WriteString(p.Name + "=" + state + " " + s.moveState(ctx, p) + " ")
	}
	return all.String()
}

// Ready returns nil if at least one pool and one protocol are working. It tolerates partial
// failures, because an orchestrator stops calling an unready driver and might restart it.
// Ready uses the result of the last reconcile, so it never blocks.
func (s *Service) Ready() error {
	s.mu.Lock()
	started, err := s.started, s.servers
	s.mu.Unlock()
	if !started {
		return fault.New(fault.Unavailable, "the driver is starting")
	}
	if err != nil {
		return err
	}
	var pools []error
	for _, p := range s.pools.All() {
		err := p.Err()
		if err == nil {
			return nil
		}
		pools = append(pools, err)
	}
	return errors.Join(pools...)
}

// Reconcile runs one pass that updates the kernel's exports to match the stored
// publications. The returned error lists every unusable pool and server. A failure that
// affects only one volume is logged and not returned.
func (s *Service) Reconcile(ctx context.Context) error {
	state := newReconcileState(s.publisher.ReadTables(ctx))
	s.heartbeat.Beat()
	var errs []error
	for _, protocol := range s.publisher.Protocols() {
		if err := state.before[protocol].Down; err != nil {
			errs = append(errs, err)
		}
	}
	var none error
	if len(errs) == len(s.publisher.Protocols()) {
		none = errors.Join(errs...)
	}
	s.mu.Lock()
	s.servers = none
	s.mu.Unlock()
	defer s.pools.TrackChanges()()
	known, listed := map[string]*record.Volume{}, map[volume.ID]bool{}
	complete := true
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, p := range s.pools.All() {
		group.Go(func() {
			if away, stale := s.isAway(ctx, p); away {
				mu.Lock()
				defer mu.Unlock()
				complete = complete && stale
				return
			}
			records, err := s.reconcilePool(ctx, p, state)
			state.recordPool(p.Name, records, err)
			state.recordMissingKeys(p, records)
			mu.Lock()
			defer mu.Unlock()
			if err := errors.Join(err, s.publisher.ClaimDamaged(ctx, records, known)); err != nil {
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
		state.lost = s.pools.Publications().Prune(func(id volume.ID) bool { return listed[id] })
	}
	s.removeStray(ctx, state, known, complete)
	s.reportForeign(ctx)
	s.heartbeat.Beat()
	var holders []*record.Volume
	for _, p := range s.pools.All() {
		holders = slices.Concat(holders, state.records[p.Name], p.Index.ListTombstones())
	}
	s.keys.Probe(ctx, holders)
	s.heartbeat.Beat()
	slices.SortFunc(errs, func(x, y error) int { return strings.Compare(x.Error(), y.Error()) })
	err := errors.Join(errs...)
	s.storeResult(ctx, state, err)
	s.pools.SetAllRead(err == nil)
	return err
}

// reconcilePool opens the pool and exports its published volumes. Once the volumes have been
// listed, reconcilePool returns all of them, even if a later step fails.
//
// The operation timeout applies to opening the pool. The listing timeout, which can be
// longer, applies to each listing.
func (s *Service) reconcilePool(ctx context.Context, p *pool.Pool, state *reconcileState) ([]*record.Volume, error) {
	before := p.ImportState()
	one, cancel := context.WithTimeout(ctx, s.cfg.Operation)
	defer cancel()
	if err := p.Open(one); err != nil {
		return nil, p.HandlePoolTimeout(err)
	}
	s.heartbeat.Beat()
	listCtx, cancel := context.WithTimeout(ctx, s.pools.ListTimeout(p.Name))
	defer cancel()
	p.Index.Begin()
	early := s.newEarlyTargets(p, state)
	read := early.reader(ctx)
	children, err := op.Get(listCtx, s.pools.Read("list", p.Name), func(ctx context.Context) (index.Listing, error) { return p.ListChildren(ctx, read) })
	if err != nil {
		early.finish(ctx)
		return nil, p.HandleListTimeout(ctx, err)
	}
	s.heartbeat.Beat()
	records := children.Volumes
	err = s.unlockAndExport(ctx, p, early.others(records), state)
	early.finish(ctx)
	if err != nil {
		return records, err
	}
	s.recordRestored(ctx, p, before, records, state)
	listCtx, cancel = context.WithTimeout(ctx, s.pools.ListTimeout(p.Name))
	defer cancel()
	hidden, err := p.ReadIndex(listCtx, children)
	if err != nil {
		return records, p.HandleListTimeout(ctx, err)
	}
	s.heartbeat.Beat()
	s.reclaimer.Sweep(ctx, p, hidden)
	return records, nil
}

// reconcileVolumes exports the published volumes of a pool. It logs and skips damaged
// volumes.
func (s *Service) reconcileVolumes(ctx context.Context, records []*record.Volume, state *reconcileState) error {
	// Read the mount table once. Reading it for each volume would take quadratic time.
	mounts, err := s.cfg.Host.Mounts(ctx)
	if err != nil {
		return err
	}
	var alone, shared []*record.Volume
	for _, rec := range records {
		if rec.Err != nil {
			if s.logOnce.IsNewError(rec.ID.String(), rec.Err) {
				s.pools.Log(rec.ID).WithError(rec.Err).Error("volume is not usable")
			}
			continue
		}
		// Skip a volume without publications, unless the cache says that it is published. In that
		// case, someone removed the publications by hand, or an RPC is adding one right now.
		// reconcileVolume locks the volume and handles both cases.
		holder, _ := s.pools.Publications().Holder(rec.UUID)
		switch _, mounted := mounts[rec.Dataset.Name]; {
		case len(rec.Publications) == 0 && holder != rec.ID:
		case rec.Params.Kind() == volume.Filesystem && mounted && !state.before[rec.Params.Protocol].ByUUID[rec.UUID].Complete:
			shared = append(shared, rec)
		default:
			alone = append(alone, rec)
		}
	}
	var both sync.WaitGroup
	both.Go(func() { s.reconcileEach(ctx, alone, reconcileWorkers, mounts, state) })
	both.Go(func() { s.reconcileEach(ctx, shared, reconcileShared, mounts, state) })
	both.Wait()
	return nil
}

func (s *Service) reconcileEach(ctx context.Context, list []*record.Volume, workers int, mounts map[string]string, state *reconcileState) {
	var group errgroup.Group
	group.SetLimit(workers)
	for _, r := range list {
		group.Go(func() error {
			s.recordExport(state, r, s.reconcileVolume(ctx, r, mounts, s.cfg.Exporters))
			return nil
		})
	}
	_ = group.Wait() // the goroutines always return nil
}

// recordExport stores the result of reconcileVolume, and logs an error once.
func (s *Service) recordExport(state *reconcileState, r *record.Volume, err error) {
	state.recordExportError(r.UUID, err)
	if s.logOnce.IsNewError(r.ID.String(), err) {
		s.pools.Log(r.ID).WithError(err).Error("cannot export published volume")
	}
}

// reconcileVolume updates a volume's export to match the volume's ZFS properties. The
// arguments r and mounts were read when the pool was listed. If an RPC has changed the
// volume since then, reconcileVolume reads the current state instead.
func (s *Service) reconcileVolume(ctx context.Context, r *record.Volume, mounts map[string]string, exporters map[string]export.Exporter) error {
	return s.pools.Background("reconcile", r.ID.Pool, r.ID.String()).Do(ctx, func(ctx context.Context) error {
		p, err := s.pools.Usable(r.ID.Pool)
		if err != nil {
			return err
		}
		where, mounted := mounts[r.Dataset.Name]
		if s.pools.HasChanged(r.ID) {
			mounted = false
			if p, r, err = s.pools.Load(ctx, r.ID, pool.OnlyUsable); err != nil {
				return fault.IgnoreNotFound(err)
			}
		}
		s.pools.Publications().Update(r)
		e := exporters[r.Params.Protocol]
		if e == nil {
			return nil
		}
		if mounted && where == p.MountpointOf(r) || !r.WantsKey() {
			return s.publisher.EnsureExport(ctx, p, r, e)
		}
		return s.publisher.MountAndExport(ctx, p, r, e)
	})
}

// removeStray removes each export of this driver instance whose volume is unpublished or no
// longer exists. It stores the remaining exports in state.after.
//
// The argument complete reports whether every pool was read. If it is false, the export of
// an unknown volume is not removed, because the volume could be in a pool that is not
// imported.
func (s *Service) removeStray(ctx context.Context, state *reconcileState, known map[string]*record.Volume, complete bool) {
	state.after = map[string]publish.Table{}
	for _, protocol := range s.publisher.Protocols() {
		e := s.cfg.Exporters[protocol]
		list, err := e.List(ctx)
		table := publish.Table{ByUUID: map[string]export.Status{}, Err: state.before[protocol].Down}
		if table.Err == nil {
			table.Err = err
		}
		if err != nil {
			state.after[protocol] = table
			if s.logOnce.IsNewError("list "+protocol, err) {
				s.cfg.Log.WithError(err).WithField("protocol", protocol).Error("cannot list the kernel's exports")
			}
			continue
		}
		for _, st := range list {
			table.ByUUID[st.UUID] = st
			rec := known[st.UUID]
			// Skip the export if its volume is published, is damaged, or might be in a pool that could
			// not be read. reconcileVolume updates the exports of published volumes.
			if s.pools.Publications().Has(st.UUID) || rec == nil && !complete || rec != nil && (rec.Err != nil || len(rec.Publications) > 0) {
				continue
			}
			entry := s.cfg.Log.WithFields(logrus.Fields{"protocol": protocol, "uuid": st.UUID})
			if err := s.removeExport(ctx, e, st, known); err != nil {
				table.Unwanted++
				if s.logOnce.IsNewError("export "+st.UUID, err) {
					entry.WithError(err).Error("cannot remove stray export")
				}
				continue
			}
			delete(table.ByUUID, st.UUID)
			state.countRepair(report.RemovedExport)
			entry.Warn("removed stray export")
		}
		state.after[protocol] = table
	}
}

// removeExport removes a stray export. If the exported volume still exists, the volume is
// locked during the removal.
func (s *Service) removeExport(ctx context.Context, e export.Exporter, st export.Status, known map[string]*record.Volume) error {
	uuid := st.UUID
	key := "export " + uuid
	if r := known[uuid]; r != nil {
		key = r.ID.String()
	}
	return s.pools.Background("remove stray export", "", key).Do(ctx, func(ctx context.Context) error {
		if s.pools.Publications().Has(uuid) {
			return nil
		}
		if err := s.publisher.CheckAbandoned(ctx, st); err != nil {
			return err
		}
		return e.Remove(ctx, uuid)
	})
}
