package record

import (
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// SnapshotObject names the VolumeSnapshot for which a snapshot was taken.
type SnapshotObject struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// SnapshotObjectOf extracts the object from the parameters of a request. external-snapshotter adds
// them when it runs with --extra-create-metadata.
func SnapshotObjectOf(parameters map[string]string) SnapshotObject {
	return SnapshotObject{
		Namespace: TruncateName(parameters["csi.storage.k8s.io/volumesnapshot/namespace"]),
		Name:      TruncateName(parameters["csi.storage.k8s.io/volumesnapshot/name"]),
	}
}

// ReadSnapshotObject returns the zero value if a snapshot's property is missing or invalid.
func ReadSnapshotObject(d zfs.Dataset) SnapshotObject {
	o, _ := readJSON[SnapshotObject](d, volume.PropSnapshot)
	return o
}

// AppendTo appends the property that stores o, unless o has no name.
func (o SnapshotObject) AppendTo(list []zfs.Setting) ([]zfs.Setting, error) {
	if o.Name == "" {
		return list, nil
	}
	s, err := jsonSetting(volume.PropSnapshot, o)
	return append(list, s), err
}

// GroupNameOf returns the name of the group to which a snapshot belongs, or "".
func GroupNameOf(d zfs.Dataset) string {
	g, _ := readJSON[Group](d, volume.PropGroup)
	return g.Name
}
