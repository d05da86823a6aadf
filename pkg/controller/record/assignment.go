package record

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Place is where the data of a claim lies.
type Place string

// These values are stored, and routers of other versions read them.
const (
	InPool   Place = "pool"
	InTrash  Place = "trash"
	InBackup Place = "backup"
	// Evicted means that only an Eviction is left.
	Evicted Place = "evicted"
	// Expired means that only a record is left, because the volume's time in the trash has ended.
	Expired Place = "expired"
	// Lost means that only a repository's record of the volume's choice is left.
	Lost Place = "lost"
)

// Assignment records which cluster a volume belongs to, and how its claim got it. It is the value of
// volume.PropCluster. Receipts, notes and calls have it under the JSON key "tenure".
type Assignment struct {
	// Cluster is the UID of the namespace kube-system, or empty if it is unknown.
	Cluster string `json:"cluster,omitempty"`
	// Former is the cluster before the last change of the volume's name.
	Former string `json:"former,omitempty"`
	// First is the cluster that has created the volume, if another has taken it over since.
	First string `json:"first,omitempty"`
	// From and Time describe the data that the claim gets. From is empty for a volume that has had one claim.
	From Place     `json:"from,omitempty"`
	Time time.Time `json:"time,omitzero"`
	// IsWaiting is true after a recovery or a restore, until a claim has taken the volume.
	IsWaiting bool `json:"waiting,omitempty"`
	// Turn exceeds the turns of all volumes that the last claim has found. It is zero without a search.
	Turn int `json:"turn,omitempty"`
}

// OwnCluster returns Cluster, or "" if a restore has only taken it from the backup.
func (a Assignment) OwnCluster() string {
	if a.IsWaiting && a.From == InBackup {
		return ""
	}
	return a.Cluster
}

// Settings returns the property that stores the assignment, or nil for the zero value.
func (a Assignment) Settings() ([]zfs.Setting, error) {
	if a == (Assignment{}) {
		return nil, nil
	}
	s, err := jsonSetting(volume.PropCluster, a)
	return []zfs.Setting{s}, err
}

// Assignment returns the zero value if the property is missing or invalid. A rebind sets the properties before it renames
// the dataset. The volume belongs to the former cluster until then, because that cluster's ID for it still works.
func (r *Volume) Assignment() Assignment {
	a, ok := readJSON[Assignment](r.Dataset, volume.PropCluster)
	if !ok {
		return Assignment{}
	}
	var name string
	if json.Unmarshal([]byte(r.Name), &name) != nil || volume.NameComponent(name) != r.ID.Component {
		a.Cluster, a.IsWaiting = a.Former, a.From != ""
	}
	return a
}

// ClaimSettings returns the properties by which a later claim finds a volume. It omits the empty ones.
func ClaimSettings(o volume.Owner, a Assignment, r Restored) ([]zfs.Setting, error) {
	list, err := a.Settings()
	if list = append(OwnerSettings(o), list...); err != nil || len(r.Predecessors) == 0 {
		return list, err
	}
	s, err := r.Setting()
	return append(list, s), err
}

// FirstFor returns the value of First after a cluster has taken the volume.
func (a Assignment) FirstFor(cluster string) string {
	if first := cmp.Or(a.First, a.OwnCluster()); first != cluster {
		return first
	}
	return ""
}
