package index

import (
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Listing holds the datasets from which the index is built.
type Listing struct {
	Volumes    []*record.Volume
	Snapshots  []zfs.Dataset
	Tombstones []zfs.Dataset
	Incoming   []zfs.Dataset
}

// classify splits a listing into index entries and hidden snapshots.
func (l Listing) classify(p record.Layout) (contents, []record.HiddenSnapshot) {
	c := contents{
		snapshots: map[volume.SnapshotID]Location{}, names: map[string]volume.SnapshotID{},
		tombstones: map[string]*record.Volume{}, origins: map[string]string{}, copies: map[volume.ID]bool{},
		incoming: map[volume.ID]bool{}, claims: map[string]Claim{},
	}
	keys := map[string]string{} // maps a dataset name to its IndexKey
	note := func(rec *record.Volume) {
		keys[rec.Dataset.Name] = rec.IndexKey()
		if claim := claimOf(rec); claim.Owner.Claim != "" {
			c.claims[rec.Dataset.Name] = claim
		}
		if rec.Source.Origin != "" {
			c.origins[rec.IndexKey()] = rec.Source.Origin
		}
	}
	for _, rec := range l.Volumes {
		note(rec)
		if rec.Source != (record.Source{}) {
			c.copies[rec.ID] = true
		}
	}
	for _, d := range l.Tombstones {
		id, ok := p.VolumeOf(d.Name)
		if !ok {
			continue
		}
		if rec, ours := record.Read(id, d); ours {
			note(rec)
			c.tombstones[rec.IndexKey()] = rec
		}
	}
	for _, d := range l.Incoming {
		whole, _ := zfs.ParsePartialName(d.Name) // the name of a complete copy is returned unchanged
		component := strings.TrimPrefix(whole, p.Dataset(record.IncomingDir)+"/")
		c.incoming[volume.ID{Pool: p.Name, Component: component}] = true
	}
	var hidden []record.HiddenSnapshot
	for _, d := range l.Snapshots {
		dataset, name, _ := zfs.CutSnapshot(d.Name)
		owner, ok := p.VolumeOf(dataset)
		if !ok || record.IsAutomatic(d.Name) {
			continue
		}
		if record.IsHiddenName(name) {
			hidden = append(hidden, record.HiddenSnapshot{Name: d.Name, Volume: owner})
			continue
		}
		id, ok := p.SnapshotID(d)
		if !ok {
			continue
		}
		if n, ours := record.ReadSnapshot(id, d); ours {
			at := LocationOf(n)
			at.UUID = keys[dataset]
			if other, twice := c.snapshots[id]; twice {
				// A tombstone comes before its restored volume, and a rebound volume before a copy with another name.
				if rival, _ := p.VolumeOf(other.Dataset); dataset == p.Dataset(rival.Component) || rival != owner && d.IsReceived(volume.PropVolume) {
					at = other
				}
				at.Replicated = true
			}
			c.snapshots[id] = at
			if at.Group == "" {
				c.names[id.Component] = id
			}
		}
	}
	return c, hidden
}

// LocationOf returns the snapshot's index entry.
func LocationOf(n *record.Snapshot) Location {
	dataset, _, _ := zfs.CutSnapshot(n.Dataset.Name)
	at := Location{Dataset: dataset, UUID: n.UUID()}
	if n.Group != nil {
		at.Group = n.GroupID().Component
	}
	return at
}
