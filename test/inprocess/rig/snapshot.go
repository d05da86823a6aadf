package rig

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// MustSnapshot creates a snapshot.
func (e *Env) MustSnapshot(name, volumeID string) volume.Snapshot {
	e.T.Helper()
	n, err := e.CreateSnapshot(e.T.Context(), name, volumeID, nil)
	Must(e.T, err)
	return n
}

// SnapshotIDs returns the listed snapshot IDs.
func (e *Env) SnapshotIDs(f snapshot.Filter) []string {
	e.T.Helper()
	list, _, err := e.ListSnapshots(e.T.Context(), f, 0, "")
	Must(e.T, err)
	var ids []string
	for _, n := range list {
		ids = append(ids, n.ID)
	}
	return ids
}

// WantSnapshots checks the IDs of all snapshots.
func (e *Env) WantSnapshots(want ...string) {
	e.T.Helper()
	if got := e.SnapshotIDs(snapshot.Filter{}); !slices.Equal(got, want) {
		e.T.Errorf("snapshots are %q, want %q", got, want)
	}
}
