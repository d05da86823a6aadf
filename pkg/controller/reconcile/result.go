package reconcile

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/health"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// maxLost keeps the list of lost volumes from growing for as long as the daemon runs.
const maxLost = 100

// Last returns the result of the last reconcile without blocking. The caller must not modify
// it.
func (rc *Reconciler) Last() report.Reconcile {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	return rc.last
}

// Stuck returns an error if Run has stopped making progress.
func (rc *Reconciler) Stuck() error { return rc.heartbeat.Stuck() }

// needsDownServer reports whether a volume needs a server that is down, or whether that is unknown
// because a pool is on another host. A host also needs at least one server.
func (rc *Reconciler) needsDownServer(state *pass, pools []report.Pool) bool {
	isDown := func(protocol string) bool { return state.before[protocol].Down != nil }
	hasServer := slices.ContainsFunc(rc.publisher.Protocols(), func(protocol string) bool { return !isDown(protocol) })
	hasAllPools := len(pools) == len(rc.pools.All())
	hasSuchVolume := slices.ContainsFunc(pools, func(p report.Pool) bool {
		return slices.ContainsFunc(p.Volumes, func(v report.Volume) bool { return v.NeedsServer && isDown(v.Protocol) })
	})
	return hasSuchVolume || !hasAllPools || !hasServer
}

// storeResult builds the result that Last returns.
func (rc *Reconciler) storeResult(ctx context.Context, state *pass, err error) {
	old := rc.Last()
	now := report.Reconcile{Err: err, Unwanted: map[string]int{}, Passes: old.Passes + 1, Failed: old.Failed, Repairs: map[report.Repair]uint64{}}
	if err != nil {
		now.Failed++
	}
	for _, p := range rc.pools.All() {
		if st := p.ImportState(); st.IsAbsent() && st.Refusal == nil {
			continue
		}
		was := report.Pool{Name: p.Name, Parent: p.Parent}
		if i := slices.IndexFunc(old.Pools, func(r report.Pool) bool { return r.Name == p.Name }); i >= 0 {
			was = old.Pools[i]
		}
		now.Pools = append(now.Pools, rc.poolResult(ctx, state, p, was))
	}
	now.OnlyUnusedServersFailed = state.onlyServersFailed && !rc.needsDownServer(state, now.Pools)
	now.Lost = lostVolumes(old, now, state.lost)
	for protocol := range state.after {
		now.Unwanted[protocol] = state.unwanted[protocol]
	}
	maps.Copy(now.Repairs, old.Repairs)
	for kind, n := range state.repairs {
		now.Repairs[kind] += n
	}
	now.Ended, now.Took = time.Now(), time.Since(state.began)
	rc.mu.Lock()
	defer rc.mu.Unlock()
	rc.last = now
}

// lostVolumes returns the new value of report.Reconcile.Lost. gone contains the UUIDs of the
// volumes that have just disappeared. lostVolumes adds these volumes to the old list, and removes
// any volume that has reappeared.
func lostVolumes(old, now report.Reconcile, gone map[string]bool) []report.Entry {
	list := slices.Clone(old.Lost)
	there := map[string]bool{}
	for _, p := range now.Pools {
		for _, v := range p.Volumes {
			there[v.UUID] = true
		}
	}
	for _, p := range old.Pools {
		for _, v := range p.Volumes {
			if gone[v.UUID] && v.UUID != "" {
				list = append(list, v.Entry)
			}
		}
	}
	list = slices.DeleteFunc(list, func(e report.Entry) bool { return there[e.UUID] })
	return list[max(0, len(list)-maxLost):]
}

// poolResult builds the result for one pool. It starts from was, the result of the previous
// reconcile.
func (rc *Reconciler) poolResult(ctx context.Context, r *pass, p *pool.Pool, was report.Pool) report.Pool {
	now := was
	ctx, cancel := context.WithTimeout(ctx, rc.cfg.Operation)
	defer cancel()
	v, outage, err := rc.observer.ObservePool(ctx, p)
	state, _ := rc.cfg.Host.PoolState(ctx, p.Parent) // ObservePool has already handled the error
	now.State, now.Trash = state, rc.bin.State(p)
	now.UsedBytes, now.AvailableBytes = p.Usage()
	if now.Err = p.Err(); now.Err == nil {
		now.Err = err
	}
	if outage != nil && now.Err == nil {
		now.Err = fault.New(fault.Unavailable, "%s", outage.Message)
	}
	if now.Err != nil {
		if outage == nil {
			outage = &volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolUnavailable, Message: now.Err.Error()}
		}
		now.Condition = outage
		now.Volumes = withConditions(was.Volumes, *outage)
		return now
	}
	now.Condition = v.Pool
	if now.Unlisted = r.errs[p.Name]; now.Unlisted == nil {
		v.Mounts, now.Unlisted = rc.cfg.Host.Mounts(ctx)
	}
	if now.Unlisted != nil {
		if was.Err != nil {
			now.Volumes = withConditions(was.Volumes) // clear the conditions of the past outage
		}
		return now
	}
	// isLocked covers only wrapped keys. If a key that an administrator must load is missing, the
	// volume reports an export error instead.
	v.KeyMissing = r.isLocked
	now.PostponedRelocks, now.CloseErr = r.postponed[p.Name], p.CloseErr()
	snapshots := p.Index.SnapshotsByDataset()
	records := r.records[p.Name]
	now.Volumes, now.Snapshots = make([]report.Volume, 0, len(records)), map[string]int{}
	localSpace, err := rc.observer.LocalSpace(ctx, p, records)
	if rc.logOnce.IsNewError("local space of "+p.Name, err) {
		rc.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot read the free space of local volumes")
	}
	for _, rec := range records {
		seen := rc.volumeResult(ctx, r, p, rec, v)
		seen.LocalSpace, seen.UnsavedWrites = localSpace[rec.ID], rec.UnsavedWrites()
		seen.Snapshots = snapshots[rec.Dataset.Name]
		now.Snapshots[seen.Protocol] += seen.Snapshots
		now.Volumes = append(now.Volumes, seen)
	}
	slices.SortFunc(now.Volumes, func(a, b report.Volume) int { return strings.Compare(a.ID, b.ID) })
	tombstones := p.Index.ListTombstones()
	now.Deleted, now.TrashWithoutKey = 0, nil
	for _, g := range tombstones {
		if g.Trash == nil {
			now.Deleted++
		} else if rc.keys.Risk(g) != nil {
			now.TrashWithoutKey = append(now.TrashWithoutKey, g.ID.String())
		}
		now.Snapshots[g.Params.Protocol] += snapshots[g.Dataset.Name]
	}
	return now
}

// withConditions returns a copy of list in which every volume has exactly the given
// conditions.
func withConditions(list []report.Volume, conditions ...volume.Condition) []report.Volume {
	list = slices.Clone(list)
	for i := range list {
		list[i].Conditions = conditions
	}
	return list
}

// volumeResult builds the result for one volume. It counts a repair if the reconcile
// restored the export.
func (rc *Reconciler) volumeResult(ctx context.Context, state *pass, p *pool.Pool, rec *record.Volume, v health.Observation) report.Volume {
	e := report.Volume{Entry: rc.observer.Entry(p, rec, record.Descendants{}, state.after)}
	e.Locked = state.isLocked(rec.Dataset.Name)
	e.KeyRecord, _ = rec.Dataset.Own(volume.PropKey)
	e.NeedsServer = !rec.Policy.LocalAccess || len(rec.NetworkNodes()) > 0
	if err := state.exportErrs[rec.UUID]; err != nil {
		e.Trouble = err.Error()
	}
	if e.Published() {
		e.Sessions = rc.sessions(ctx, e.Protocol, rec.ExportID)
	}
	// If an RPC has changed the volume since the pool was listed, or is changing it now, rec
	// might be outdated. Skip the comparison with the kernel's export, and assume that the
	// export is correct.
	if rc.pools.HasChanged(rec.ID) || rc.pools.IsLocked(rec.ID) {
		e.Export = report.ExportNone
		if e.Published() {
			e.Export = report.ExportOpen
		}
		return e
	}
	conditions, err := rc.observer.ConfirmedConditions(p, rec, v, state.before, state.after)
	if err != nil {
		e.Trouble = err.Error()
	}
	e.Conditions = append(e.Conditions, conditions...)
	if e.Exported() {
		before, there := state.before[e.Protocol].ByUUID[rec.ExportID]
		if rc.observer.ExportState(p, rec, state.before[e.Protocol], before, there) != report.ExportOpen {
			state.countRepair(report.RepairedExport)
		}
	}
	return e
}

// sessions counts the nodes that are logged in to a volume. It is 0 if the protocol has no logins.
func (rc *Reconciler) sessions(ctx context.Context, protocol, uuid string) int {
	e, ok := rc.cfg.Exporters[protocol].(export.SessionLister)
	if !ok {
		return 0
	}
	list, err := e.Sessions(ctx, uuid)
	if rc.logOnce.IsNewError("sessions", err) {
		rc.cfg.Log.WithError(err).Warn("cannot read the sessions of a volume")
	}
	return len(list)
}
