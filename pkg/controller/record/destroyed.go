package record

import (
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// A copied pool lists the volumes that Tarn has destroyed, so that a standby can distinguish them from lost
// volumes. The first two digits of a UUID select one of 256 short lists, which need no cleanup.
const destroyedPerList = 16

// DestroyedProperty returns the property of IncomingDir that would list a UUID.
func DestroyedProperty(uuid string) string { return volume.PropDestroyed + uuid[:min(len(uuid), 2)] }

// ListsDestroyed reports whether the value of a DestroyedProperty has a UUID.
func ListsDestroyed(value, uuid string) bool { return slices.Contains(strings.Split(value, ","), uuid) }

// DestroyedSetting returns the property that adds a UUID to the lists on IncomingDir. It returns false
// if the UUID is listed already.
func DestroyedSetting(incoming zfs.Dataset, uuid string) (zfs.Setting, bool) {
	name, list := DestroyedProperty(uuid), []string{uuid}
	value, isSet := incoming.Own(name)
	if isSet {
		list = append(list, strings.Split(value, ",")...)
	}
	return zfs.Setting{Name: name, Value: strings.Join(list[:min(len(list), destroyedPerList)], ",")}, !ListsDestroyed(value, uuid)
}
