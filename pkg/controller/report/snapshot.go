package report

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// SnapshotEntry is one row of `tarn snapshots`. It also describes a bookmark for `tarn rollback`.
type SnapshotEntry struct {
	Owner  volume.Owner `json:"owner"`
	Volume string       `json:"volume"`
	// VolumeDeleted is true if the snapshot has outlived its volume.
	VolumeDeleted bool `json:"volumeDeleted"`
	// Name is the last part of Dataset, which is the full name in ZFS.
	Name    string `json:"name"`
	Dataset string `json:"dataset"`
	GUID    string `json:"guid"`
	Kind    string `json:"kind"`
	// ID is the CSI ID. Only KindTarn has an ID, a VolumeSnapshot or a group.
	ID             string                `json:"id,omitempty"`
	VolumeSnapshot record.SnapshotObject `json:"volumeSnapshot,omitzero"`
	Group          string                `json:"group,omitempty"`
	Created        time.Time             `json:"created"`
	// Given is the name that a user has given a snapshot of KindManual. Only that kind and KindRebind have Expires.
	Given   string    `json:"givenName,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
	// UsedBytes is the space that destroying only this snapshot would free. DataBytes is all the data
	// that it refers to.
	UsedBytes int64 `json:"usedBytes"`
	DataBytes int64 `json:"dataBytes"`
	// Clones has the ID of each clone that is a live volume of the pool, and otherwise its dataset.
	Clones []string `json:"clones"`
	Holds  int64    `json:"holds"`
}

// Values of SnapshotEntry.Kind.
const (
	// KindTarn is a snapshot that the orchestrator has requested.
	KindTarn = "tarn"
	// KindForeign is a snapshot of another tool.
	KindForeign = "foreign"
	// KindDeleted is a deleted snapshot that a clone or a hold still needs.
	KindDeleted = "deleted"
	// KindOrigin is the origin of a linked clone of the volume.
	KindOrigin = "origin"
	// KindCopy is the source of an unfinished full copy.
	KindCopy = "copy"
	// KindRound is the state of a volume that another host has or is receiving.
	KindRound = "round"
	// KindScheduled is a snapshot that the volume's schedule has taken.
	KindScheduled = "scheduled"
	// KindRebind is the state of a volume before a rebind.
	KindRebind = "rebind"
	// KindManual is a snapshot from `tarn snapshots create`, or the last state of a volume in the trash.
	KindManual = "manual"
	// KindBackup is the source of a running backup.
	KindBackup = "backup"
	// KindBookmark is a bookmark of a backup or of another tool.
	KindBookmark = "bookmark"
)

// Label returns the name that users know: the one that they have given it or its VolumeSnapshot, if that is recorded.
func (e SnapshotEntry) Label() string { return cmp.Or(e.VolumeSnapshot.Name, e.Given, e.Name) }

// IsRestorable reports whether users can get data back from the snapshot. The other kinds are Tarn's own bookkeeping.
func (e SnapshotEntry) IsRestorable() bool {
	return e.Kind == KindTarn || e.Kind == KindScheduled || e.Kind == KindRebind || e.Kind == KindManual || e.Kind == KindForeign
}

// FindSnapshot returns the index of the one snapshot to which a command's argument refers.
func FindSnapshot(id volume.ID, entries []SnapshotEntry, name string) (int, error) {
	var matches []string
	at := 0
	for i, e := range entries {
		names := []string{e.Name, "@" + e.Name, e.Volume + "@" + e.Name, e.Dataset, e.Label()}
		if o := e.VolumeSnapshot; o.Name != "" {
			names = append(names, o.Name, o.Namespace+"/"+o.Name)
		}
		isNamedAsInCSI := e.Kind == KindTarn && (e.ID == name || e.Name == volume.NameComponent(name))
		isNamed := slices.Contains(names, name) || isNamedAsInCSI
		if isNamed && e.IsRestorable() {
			at, matches = i, append(matches, "@"+e.Name)
		}
	}
	switch len(matches) {
	case 0:
		return 0, fault.New(fault.NotFound, "volume %s has no snapshot %q: use a snapshot of the kind tarn, scheduled, manual, rebind or foreign from `tarn snapshots %s`", id, volume.Printable(name), id)
	case 1:
		return at, nil
	}
	return 0, fault.New(fault.Invalid, "%q matches several snapshots of volume %s: use one of %s", volume.Printable(name), id, strings.Join(matches, ", "))
}
