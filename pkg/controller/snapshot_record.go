package controller

import (
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// locationOf returns the snapshot's index entry.
func locationOf(n *record.Snapshot) location {
	dataset, _, _ := zfs.CutSnapshot(n.Dataset.Name)
	at := location{dataset: dataset, uuid: n.UUID()}
	if n.Group != nil {
		at.group = n.GroupID().Component
	}
	return at
}
