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
	// Data is "present", or why the volume has left the claim, or "earlier" if that is unknown.
	Data string `json:"data"`
	// Command destroys nothing.
	Command string `json:"command"`
}

// history collects the points of one claim.
type history struct {
	// name is what the user has typed. live is nil if the claim has no volume.
	name    string
	live    *api.Volume
	trashed []report.TrashEntry
	// reasons has the UUID of each of the claim's volumes. The reason for its end is empty if that is unknown.
	reasons map[string]record.TrashReason
	points  []Point
}

func (h *history) includes(id, uuid, dataset string, o volume.Owner) bool {
	if h.live == nil {
		return record.RefersTo(h.name, id, uuid, dataset, o)
	}
	_, isKnown := h.reasons[uuid]
	return id == h.live.ID || isKnown || o.Claim != "" && o.HasClaimOf(h.live.Owner)
}

func (h *history) add(t time.Time, place, uuid string, words ...string) {
	p := Point{Time: t, Place: place, UUID: uuid, Data: cmp.Or(string(h.reasons[uuid]), "earlier"), Command: shell.Quote(append([]string{"tarn"}, words...))}
	if h.live != nil && uuid == h.live.UUID {
		p.Data = "present"
	}
	h.points = append(h.points, p)
}

// newHistory takes the trash of all claims, and the backups of this one.
func newHistory(name string, live *api.Volume, trash []report.TrashEntry, backups []backup.Row) *history {
	h := &history{name: name, live: live, reasons: map[string]record.TrashReason{}, points: []Point{}}
	for _, b := range backups {
		if h.reasons[b.UUID] = ""; b.Discarded {
			h.reasons[b.UUID] = record.WasDiscarded
		}
	}
	for _, b := range backups {
		for _, r := range b.Retired {
			h.reasons[r.UUID] = record.WasReplaced
		}
	}
	for _, e := range trash {
		if h.includes(e.ID, e.UUID, e.Dataset, e.Owner) {
			h.trashed, h.reasons[e.UUID] = append(h.trashed, e), e.Reason
		}
	}
	return h
}

// list returns the points in the order of time.
func (h *history) list(snapshots []report.SnapshotEntry, backups []backup.Row) []Point {
	h.addSnapshots(snapshots)
	h.addBackups(backups)
	for _, e := range h.trashed {
		h.addTrashed(e)
	}
	slices.SortStableFunc(h.points, func(a, b Point) int { return a.Time.Compare(b.Time) })
	return h.points
}

func (h *history) addSnapshots(list []report.SnapshotEntry) {
	uses := map[[2]string]int{}
	for _, s := range list {
		uses[[2]string{s.Volume, s.Label()}]++
	}
	for _, s := range list {
		label := s.Label()
		if uses[[2]string{s.Volume, label}] > 1 {
			label = s.Name
		}
		dataset, _, _ := zfs.CutSnapshot(s.Dataset)
		trashed := slices.IndexFunc(h.trashed, func(e report.TrashEntry) bool { return e.ID == s.Volume && e.Dataset == dataset })
		switch {
		case !s.IsRestorable() || s.Given == record.TrashLabel:
		case trashed >= 0:
			h.add(s.Created, "snapshot", h.trashed[trashed].UUID, "clone", h.trashed[trashed].UUID, label)
		case h.live != nil && s.Volume == h.live.ID && !s.VolumeDeleted:
			h.add(s.Created, "snapshot", h.live.UUID, "clone", s.Volume, label)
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
	switch {
	case h.live == nil:
		h.add(e.Deleted, "trash", e.UUID, "trash", "restore", e.UUID)
	case e.ID == h.live.ID:
		h.add(e.Deleted, "trash", e.UUID, "backup", "restore", e.ID, "--undo", "--from", e.UUID)
	default:
		h.add(e.Deleted, "trash", e.UUID, "clone", e.UUID, record.TrashLabel)
	}
}
