package health

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Inventory lists the volumes of all pools, sorted by ID. Each entry includes the state of
// the volume's export.
//
// Inventory changes nothing and needs no lock, so it works while the daemon is running. It
// runs three zfs commands per pool. If a pool cannot be read, Inventory returns an error and
// still returns the volumes of the readable pools.
func (ob *Observer) Inventory(ctx context.Context) ([]report.Entry, error) {
	before := ob.publisher.ReadTables(ctx)
	all := []report.Entry{}
	var errs []error
	for _, p := range ob.pools.All() {
		list, err := ob.poolInventory(ctx, p, before)
		all, errs = append(all, list...), append(errs, err)
	}
	slices.SortFunc(all, func(a, b report.Entry) int { return strings.Compare(a.ID, b.ID) })
	return all, errors.Join(errs...)
}

// PoolInventory is like Inventory for one pool of the running daemon. The result is not sorted.
func (ob *Observer) PoolInventory(ctx context.Context, name string) ([]report.Entry, error) {
	p, err := ob.pools.Usable(name)
	if err != nil {
		return nil, err
	}
	return ob.poolInventory(ctx, p, ob.publisher.ReadTables(ctx))
}

func (ob *Observer) poolInventory(ctx context.Context, p *pool.Pool, before map[string]publish.Table) ([]report.Entry, error) {
	v, err := ob.ObserveAvailablePool(ctx, p)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, ob.pools.Read("list volumes", p.Name), func(ctx context.Context) ([]report.Entry, error) {
		if err := p.LoadParentMountpoint(ctx); err != nil {
			return nil, err
		}
		records, err := p.ListVolumes(ctx)
		if err != nil {
			return nil, err
		}
		below, err := ob.cfg.ZFS.Inventory(ctx, p.Parent)
		if err != nil {
			return nil, pool.WrapParentError(p, err, "list the datasets of pool %q", p.Name)
		}
		found := record.GroupDescendants(below)
		if slices.ContainsFunc(records, (*record.Volume).IsEncrypted) {
			ob.keys.RefreshKMS(ctx)
			ob.keys.Probe(ctx, records)
		}
		v.KeyMissing = func(dataset string) bool { return found.Datasets[dataset].KeyMissing() }
		if v.Mounts, err = ob.cfg.Host.Mounts(ctx); err != nil {
			return nil, err
		}
		after := ob.publisher.ReadTables(ctx)
		var all []report.Entry
		for _, r := range records {
			conditions, err := ob.ConfirmedConditions(p, r, v, before, after)
			if err != nil {
				return nil, err
			}
			e := ob.Entry(p, r, found, after)
			e.Created, e.Schedule = time.Unix(found.Datasets[r.Dataset.Name].Bytes("creation"), 0), r.Policy.Snapshots.String()
			e.Locked = r.IsEncrypted() && v.KeyMissing(r.Dataset.Name)
			e.Conditions = append(e.Conditions, conditions...)
			all = append(all, e)
		}
		return all, nil
	})
}

// Entry describes a volume, without its conditions. It takes the used space and the snapshots from
// found.
func (ob *Observer) Entry(p *pool.Pool, r *record.Volume, found record.Descendants, tables map[string]publish.Table) report.Entry {
	e := report.Entry{
		ID: r.ID.String(), Dataset: r.Dataset.Name, UUID: r.UUID, ExportID: r.ExportID, Owner: record.ReadOwner(r.Dataset), Ephemeral: r.Params.Ephemeral,
		SizeBytes: r.SizeBytes, PublishedTo: []string{}, Clients: []string{}, Conditions: []volume.Condition{},
	}
	e.Protocol, e.Backup, e.MissingFiles = record.ProtocolOf(r.Dataset), backupOf(r), r.MissingFiles()
	if r.IsWaitingCopy() {
		e.WaitsFor = volume.ID{Pool: r.ID.Pool, Component: r.Substitute().ID}.String()
	}
	if record.HasKey(r.Dataset) {
		k, _ := record.ReadKey(r.Dataset) // the volume's conditions report a damaged record
		e.KMS, e.KeyID = k.Current.KMS, k.Current.KeyID
	}
	d := found.Datasets[r.Dataset.Name]
	e.UsedBytes, e.SnapshotBytes = d.Bytes("used"), d.Bytes("usedbysnapshots")
	e.DataBytes, e.ReservedBytes = d.Bytes("usedbydataset"), d.Bytes("usedbyrefreservation")
	for _, snapshot := range found.Snapshots[r.Dataset.Name] {
		_, name, _ := zfs.CutSnapshot(snapshot.Name)
		switch {
		case record.IsForeignSnapshot(snapshot):
			e.ForeignSnapshots++
		case !record.IsHiddenName(name) && !record.IsScheduled(name):
			e.Snapshots++
		}
	}
	if len(r.Publications) > 0 {
		e.PublishedTo = append(e.PublishedTo, r.Describe().Nodes...)
	}
	st, exists := tables[e.Protocol].ByUUID[r.ExportID]
	e.Clients = append(e.Clients, st.Clients...)
	e.Access = ob.publisher.Local().Describe(r)
	e.Export = ob.ExportState(p, r, tables[e.Protocol], st, exists)
	return e
}

func backupOf(r *record.Volume) report.Backup {
	if r.Policy.Backup == "" {
		return report.Backup{PolicyError: report.ErrorText(r.PolicyErr)}
	}
	return report.Backup{Target: r.Policy.Backup, Since: r.BackupSince, Last: r.LastBackup(), Ahead: r.BackupAhead(), IntervalSeconds: int64(r.Policy.BackupRule().Interval().Seconds())}
}

// ExportState returns the value of report.Entry.Export for a volume. exists reports whether the
// kernel has the export st.
func (ob *Observer) ExportState(p *pool.Pool, r *record.Volume, table publish.Table, st export.Status, exists bool) string {
	published := len(r.Publications) > 0
	switch {
	case r.Err == nil && r.LocalNode() != "" && ob.publisher.Local().IsGranted(r):
		return report.ExportOpen
	case r.Err != nil || published && (table.Err != nil || ob.cfg.Exporters[r.Params.Protocol] == nil):
		return report.ExportUnknown
	case !published && exists:
		return report.ExportStray
	case !published:
		return report.ExportNone
	case !exists:
		return report.ExportMissing
	}
	word := report.ExportOpen
	for _, c := range ob.exportConditions(p, r, st) {
		if c.Reason == report.NotExported && c.Severity == volume.Inaccessible || c.Reason == report.CHAPPairMissing && c.Severity == volume.Inaccessible {
			return report.ExportMissing
		}
		word = report.ExportPartly
	}
	return word
}
