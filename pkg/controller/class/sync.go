package class

import (
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ChosenSync is the value of volume.PropSync once a mutable parameter, or an administrator, has chosen the value of sync.
const ChosenSync = "chosen"

// RisksWrites reports whether a value of sync makes a volume confirm writes that a crash would lose, although its
// writer on the network has synced them.
func (p Params) RisksWrites(sync string) bool {
	return p.Kind() == volume.Disk && !p.Ephemeral && sync == "standard"
}

// AsksForStandardSync reports whether the class of a disk, or its mark, accepts that risk.
func (p Params) AsksForStandardSync(d zfs.Dataset) bool {
	mark, _ := d.Own(volume.PropSync)
	return p.ZFS["sync"] == "standard" || mark == ChosenSync
}
