package reconcile

import (
	"context"
	"path"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

// removeStray removes each export of this driver instance whose volume is unpublished or no
// longer exists. It stores the remaining exports in state.after.
//
// Unless allRead is true, the export of an unknown volume is not removed, because the volume could
// be in a pool that is not imported. The exports of a refused pool are always removed.
func (rc *Reconciler) removeStray(ctx context.Context, state *pass, known map[string]*record.Volume, allRead bool) {
	state.after = map[string]publish.Table{}
	for _, protocol := range rc.publisher.Protocols() {
		if rc.wasCorrect(state, protocol) {
			state.after[protocol] = state.before[protocol]
			continue
		}
		e := rc.cfg.Exporters[protocol]
		list, err := e.List(ctx)
		table := publish.Table{ByUUID: map[string]export.Status{}, Err: state.before[protocol].Down}
		if table.Err == nil {
			table.Err = err
		}
		if err != nil {
			state.after[protocol] = table
			if rc.logOnce.IsNewError("list "+protocol, err) {
				rc.cfg.Log.WithError(err).WithField("protocol", protocol).Error("cannot list the kernel's exports")
			}
			continue
		}
		for _, st := range list {
			table.ByUUID[st.UUID] = st
			if rc.mustKeepExport(ctx, st, known[st.UUID], allRead) {
				continue
			}
			entry := rc.cfg.Log.WithFields(logrus.Fields{"protocol": protocol, "uuid": st.UUID})
			if err := rc.removeExport(ctx, e, st, known); err != nil {
				state.unwanted[protocol]++
				if rc.logOnce.IsNewError("export "+st.UUID, err) {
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

// mustKeepExport reports whether a volume may still need an export. rec is nil if no pool has listed that volume.
// reconcileVolume updates the exports of published volumes.
func (rc *Reconciler) mustKeepExport(ctx context.Context, st export.Status, rec *record.Volume, allRead bool) bool {
	if rc.pools.Publications().Has(st.UUID) {
		return true
	}
	if rec == nil {
		mayBeInUnreadPool := !allRead && !rc.isRefused(ctx, st)
		return mayBeInUnreadPool
	}
	isDamaged, isPublished := rec.Err != nil, len(rec.Publications) > 0
	return isDamaged || isPublished
}

// isRefused reports whether an export certainly serves a pool whose import is refused.
func (rc *Reconciler) isRefused(ctx context.Context, st export.Status) bool {
	return slices.ContainsFunc(rc.pools.All(), func(p *pool.Pool) bool {
		if p.ImportState().Refusal == nil {
			return false
		}
		name, err := rc.publisher.DatasetAt(ctx, st.Source)
		if rc.logOnce.IsNewError("source "+st.UUID, err) {
			rc.cfg.Log.WithError(err).WithField("uuid", st.UUID).Error("cannot find the dataset of an export")
		}
		return path.Dir(name) == p.Parent
	})
}

// wasCorrect reports whether a pass began with an open export for each published volume of a
// protocol, and with no other export. The pass then skips its second reading of the exports.
func (rc *Reconciler) wasCorrect(state *pass, protocol string) bool {
	table, published := state.before[protocol], 0
	for _, p := range rc.pools.All() {
		for _, rec := range state.records[p.Name] {
			if len(rec.Publications) == 0 || rec.LocalNode() != "" || rec.Params.Protocol != protocol {
				continue
			}
			st, exists := table.ByUUID[rec.ExportID]
			if len(st.Clients) != len(rec.Publications) || rc.observer.ExportState(p, rec, table, st, exists) != report.ExportOpen {
				return false
			}
			published++
		}
	}
	return published > 0 && published == len(table.ByUUID)
}

// removeExport removes a stray export. If the exported volume still exists, the volume is
// locked during the removal.
func (rc *Reconciler) removeExport(ctx context.Context, e export.Exporter, st export.Status, known map[string]*record.Volume) error {
	uuid := st.UUID
	key := "export " + uuid
	if r := known[uuid]; r != nil {
		key = r.ID.String()
	}
	return rc.pools.Background("remove stray export", "", key).Do(ctx, func(ctx context.Context) error {
		if rc.pools.Publications().Has(uuid) {
			return nil
		}
		if err := rc.publisher.CheckAbandoned(ctx, st); err != nil {
			return err
		}
		return e.Remove(ctx, uuid)
	})
}
