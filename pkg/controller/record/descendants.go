package record

import (
	"path"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Descendants holds all datasets and snapshots below a parent.
type Descendants struct {
	Datasets map[string]zfs.Dataset
	// Snapshots is keyed by dataset name.
	Snapshots map[string][]zfs.Dataset
}

// GroupDescendants sorts a listing into datasets and their snapshots. It omits the snapshots that end
// with their volume, because they keep nothing.
func GroupDescendants(list []zfs.Dataset) Descendants {
	b := Descendants{Datasets: map[string]zfs.Dataset{}, Snapshots: map[string][]zfs.Dataset{}}
	for _, d := range list {
		if EndsWithVolume(d) {
			continue
		}
		if dataset, _, isSnapshot := zfs.CutSnapshot(d.Name); isSnapshot {
			b.Snapshots[dataset] = append(b.Snapshots[dataset], d)
			continue
		}
		b.Datasets[d.Name] = d
	}
	return b
}

// Parents returns the names of the datasets that have children.
func (found Descendants) Parents() map[string]bool {
	names := map[string]bool{}
	for name := range found.Datasets {
		names[path.Dir(name)] = true
	}
	return names
}
