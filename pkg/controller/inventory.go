package controller

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Entry is one row of `tarn volumes`.
type Entry struct {
	ID      string `json:"id"`
	Dataset string `json:"dataset"`
	UUID    string `json:"uuid"`
	// Owner is the volume's claim or pod, if the orchestrator provided it.
	Owner volume.Owner `json:"owner"`
	// Ephemeral is true if the volume is created and deleted with one pod.
	Ephemeral bool `json:"ephemeral"`
	// KMS and KeyID identify the KMS key that wraps the key of an encrypted volume.
	KMS   string `json:"kms,omitempty"`
	KeyID string `json:"keyID,omitempty"`
	// Locked is true if the volume has a wrapped key that is not loaded.
	Locked bool `json:"locked,omitempty"`

	Protocol string `json:"protocol"`
	// SizeBytes is the volume's size. UsedBytes includes its data, snapshots and reservation.
	// SnapshotBytes is the space that destroying all its snapshots would free.
	SizeBytes     int64 `json:"sizeBytes"`
	UsedBytes     int64 `json:"usedBytes"`
	SnapshotBytes int64 `json:"snapshotBytes"`
	// Snapshots counts this driver's snapshots, and ForeignSnapshots counts all others.
	Snapshots        int `json:"snapshots"`
	ForeignSnapshots int `json:"foreignSnapshots"`
	// PublishedTo holds the node ids of the stored publications.
	PublishedTo []string `json:"publishedTo"`
	// Export summarizes how the kernel's export matches the publications. Clients lists the
	// addresses (NFS) or initiator names (iSCSI) that the kernel admits.
	Export     string             `json:"export"`
	Clients    []string           `json:"clients"`
	Conditions []volume.Condition `json:"conditions"`
}

// Values of Entry.Export.
const (
	// ExportNone means that the volume is neither published nor exported.
	ExportNone = "none"
	// ExportOpen means that the volume is exported to all its nodes.
	ExportOpen = "open"
	// ExportPartly means that the export is incomplete or lacks some nodes.
	ExportPartly = "partly"
	// ExportMissing means that the volume is published, but its nodes have no access.
	ExportMissing = "missing"
	// ExportStray means that the volume is exported but not published.
	ExportStray = "stray"
	// ExportUnknown means that the server is down or the properties are invalid.
	ExportUnknown = "unknown"
)

// Inventory lists the volumes of all pools, sorted by id. Each entry includes the state of
// the volume's export.
//
// Inventory changes nothing and needs no lock, so it works while the daemon is running. It
// runs three zfs commands per pool. If a pool cannot be read, Inventory returns an error and
// still returns the volumes of the readable pools.
func (s *Service) Inventory(ctx context.Context) ([]Entry, error) {
	before := s.readExportTables(ctx)
	all := []Entry{}
	var errs []error
	for _, p := range s.all() {
		list, err := s.poolInventory(ctx, p, before)
		all, errs = append(all, list...), append(errs, err)
	}
	slices.SortFunc(all, func(a, b Entry) int { return strings.Compare(a.ID, b.ID) })
	return all, errors.Join(errs...)
}

func (s *Service) poolInventory(ctx context.Context, p *pool, before map[string]exportTable) ([]Entry, error) {
	v, err := s.observeAvailablePool(ctx, p)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, s.read("list volumes", p.Name), func(ctx context.Context) ([]Entry, error) {
		if err := s.loadParentMountpoint(ctx, p); err != nil {
			return nil, err
		}
		records, err := s.listRecords(ctx, p)
		if err != nil {
			return nil, err
		}
		below, err := s.cfg.ZFS.Inventory(ctx, p.Parent)
		if err != nil {
			return nil, wrapParentError(err, "list the datasets of pool %q", p.Name)
		}
		found := record.GroupDescendants(below)
		if slices.ContainsFunc(records, (*record.Volume).IsEncrypted) {
			s.refreshKMS(ctx)
			s.probeKeys(ctx, records)
		}
		v.keyMissing = func(dataset string) bool { return found.Datasets[dataset].KeyMissing() }
		if v.mounts, err = s.cfg.Host.Mounts(ctx); err != nil {
			return nil, err
		}
		after := s.readExportTables(ctx)
		var all []Entry
		for _, r := range records {
			conditions, err := s.confirmedConditions(p, r, v, before, after)
			if err != nil {
				return nil, err
			}
			e := s.entry(p, r, found, after)
			e.Locked = r.IsEncrypted() && v.keyMissing(r.Dataset.Name)
			e.Conditions = append(e.Conditions, conditions...)
			all = append(all, e)
		}
		return all, nil
	})
}

// observeAvailablePool is like observePool, but returns an outage as fault.Unavailable.
func (s *Service) observeAvailablePool(ctx context.Context, p *pool) (observation, error) {
	v, outage, err := s.observePool(ctx, p)
	if outage != nil {
		return v, fault.New(fault.Unavailable, "%s", outage.Message)
	}
	return v, err
}

// loadParentMountpoint validates the parent and caches its mountpoint, without locking the
// pool.
func (s *Service) loadParentMountpoint(ctx context.Context, p *pool) error {
	d, err := s.readParent(ctx, p)
	if err != nil {
		return err
	}
	s.cacheInherited(p, d.Inherited())
	return nil
}

// entry returns the Entry of a volume, without its conditions.
func (s *Service) entry(p *pool, r *record.Volume, found record.Descendants, tables map[string]exportTable) Entry {
	e := Entry{
		ID: r.ID.String(), Dataset: r.Dataset.Name, UUID: r.UUID, Owner: record.ReadOwner(r.Dataset), Ephemeral: r.Params.Ephemeral,
		SizeBytes: r.SizeBytes, PublishedTo: []string{}, Clients: []string{}, Conditions: []volume.Condition{},
	}
	e.Protocol = record.ProtocolOf(r.Dataset)
	if k, err := record.ReadKey(r.Dataset); err == nil {
		e.KMS, e.KeyID = k.Current.KMS, k.Current.KeyID
	}
	d := found.Datasets[r.Dataset.Name]
	e.UsedBytes, e.SnapshotBytes = d.Bytes("used"), d.Bytes("usedbysnapshots")
	for _, snapshot := range found.Snapshots[r.Dataset.Name] {
		_, name, _ := zfs.CutSnapshot(snapshot.Name)
		switch {
		case record.IsForeignSnapshot(snapshot):
			e.ForeignSnapshots++
		case !record.IsHiddenName(name):
			e.Snapshots++
		}
	}
	e.PublishedTo = append(e.PublishedTo, r.Describe().Nodes...)
	st, there := tables[e.Protocol].byUUID[r.UUID]
	e.Clients = append(e.Clients, st.Clients...)
	e.Export = s.exportState(p, r, tables[e.Protocol], st, there)
	return e
}

// exportState returns the value of Entry.Export for a volume.
func (s *Service) exportState(p *pool, r *record.Volume, table exportTable, st export.Status, there bool) string {
	published := len(r.Publications) > 0
	switch {
	case r.Err != nil || published && (table.err != nil || s.cfg.Exporters[r.Params.Protocol] == nil):
		return ExportUnknown
	case !published && there:
		return ExportStray
	case !published:
		return ExportNone
	case !there:
		return ExportMissing
	}
	word := ExportOpen
	for _, c := range s.exportConditions(p, r, st) {
		if c.Reason == NotExported && c.Severity == volume.Inaccessible || c.Reason == CHAPPairMissing && c.Severity == volume.Inaccessible {
			return ExportMissing
		}
		word = ExportPartly
	}
	return word
}
