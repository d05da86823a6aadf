package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/shell"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Point is a state to which a claim can go back. Its JSON fields must stay compatible.
type Point struct {
	Time time.Time `json:"time"`
	// Place is "snapshot", "backup" or "trash".
	Place string `json:"place"`
	// UUID is that of the volume. It is empty for the snapshot of a deleted volume that has left the trash.
	UUID string `json:"uuid,omitempty"`
	// Data is "present" or "earlier", or else the reason why the volume is in the trash.
	Data string `json:"data"`
	// Command destroys nothing.
	Command string `json:"command"`
}

// history collects the points of one claim.
type history struct {
	// name is what the user has typed. live is nil if the claim has no volume.
	name string
	live *api.Volume
	// trashed has the claim's volumes in the trash by dataset, and former the UUIDs of those that have backups.
	trashed map[string]report.TrashEntry
	former  map[string]bool
	points  []Point
}

func (h *history) includes(id, uuid, dataset string, o volume.Owner) bool {
	if h.live == nil {
		return record.RefersTo(h.name, id, uuid, dataset, o)
	}
	return id == h.live.ID || h.former[uuid] || o.Claim != "" && o.HasClaimOf(h.live.Owner)
}

func (h *history) add(t time.Time, place, uuid string, words ...string) {
	p := Point{Time: t, Place: place, UUID: uuid, Data: "earlier", Command: shell.Quote(append([]string{"tarn"}, words...))}
	for _, e := range h.trashed {
		if e.UUID == uuid {
			p.Data = cmp.Or(string(e.Reason), p.Data)
		}
	}
	if h.live != nil && uuid == h.live.UUID {
		p.Data = "present"
	}
	h.points = append(h.points, p)
}

// historyOf returns the points in the order of time. The backups must be those of the claim.
func historyOf(name string, live *api.Volume, trash []report.TrashEntry, snapshots []report.SnapshotEntry, backups []backup.Row) []Point {
	h := history{name: name, live: live, trashed: map[string]report.TrashEntry{}, former: map[string]bool{}, points: []Point{}}
	for _, b := range backups {
		h.former[b.UUID] = true
	}
	for _, e := range trash {
		if h.includes(e.ID, e.UUID, e.Dataset, e.Owner) {
			h.trashed[e.Dataset] = e
		}
	}
	h.addSnapshots(snapshots)
	h.addBackups(backups)
	for _, e := range trash {
		h.addTrashed(e)
	}
	slices.SortStableFunc(h.points, func(a, b Point) int { return a.Time.Compare(b.Time) })
	return h.points
}

func (h *history) addSnapshots(list []report.SnapshotEntry) {
	for _, s := range list {
		dataset, _, _ := zfs.CutSnapshot(s.Dataset)
		switch e, isTrashed := h.trashed[dataset]; {
		case !s.IsRestorable() || s.Given == record.TrashLabel:
		case isTrashed:
			h.add(s.Created, "snapshot", e.UUID, "clone", e.UUID, s.Label())
		case h.live != nil && dataset == h.live.Dataset:
			h.add(s.Created, "snapshot", h.live.UUID, "clone", s.Volume, s.Label())
		case h.includes(s.Volume, "", dataset, s.Owner):
			h.add(s.Created, "snapshot", "", "clone", s.Volume, s.Name)
		}
	}
}

func (h *history) addBackups(list []backup.Row) {
	for _, b := range list {
		if b.Damaged || !b.IsComplete() {
			continue
		}
		words := []string{"backup", "restore", b.UUID}
		if h.live != nil {
			words = []string{"backup", "restore", h.live.ID, "--replace", "--from", b.UUID}
		}
		h.add(b.Time, "backup", b.UUID, append(words, "--at", b.Time.UTC().Format(time.RFC3339), "--target", b.Target)...)
	}
}

func (h *history) addTrashed(e report.TrashEntry) {
	switch _, isOwn := h.trashed[e.Dataset]; {
	case !isOwn:
	case h.live == nil:
		h.add(e.Deleted, "trash", e.UUID, "trash", "restore", e.UUID)
	case e.ID == h.live.ID:
		h.add(e.Deleted, "trash", e.UUID, "backup", "restore", e.ID, "--undo", "--from", e.UUID)
	default:
		h.add(e.Deleted, "trash", e.UUID, "clone", e.UUID, record.TrashLabel)
	}
}
