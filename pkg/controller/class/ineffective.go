package class

import (
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// IneffectiveProperties describes each requested property that ZFS accepts but does not apply as
// given (dmu_write_policy in module/zfs/dmu.c, and zio_write_compress in zio.c).
func IneffectiveProperties(properties map[string]string, encrypted bool) []string {
	isOn := func(name string) bool { return properties[name] != "" && properties[name] != "off" }
	var list []string
	if encrypted && properties["copies"] == "3" {
		list = append(list, "zfs.copies is 3, but ZFS keeps at most 2 copies of encrypted data")
	}
	if encrypted && isOn("dedup") {
		list = append(list, "zfs.dedup finds duplicates only among the volumes that share a key")
	}
	if isOn("dedup") && properties["checksum"] != "" {
		list = append(list, "zfs.dedup replaces zfs.checksum with its own checksum")
	}
	for _, name := range []string{"recordsize", "volblocksize"} {
		if isOn("compression") && parseBlockSize(properties[name]) == 512 {
			list = append(list, "zfs.compression has no effect, because zfs."+name+" is a single sector")
		}
	}
	return list
}

// OwnProperties returns the properties that a parameter can set and that someone has chosen for d.
func OwnProperties(d zfs.Dataset) map[string]string {
	m := map[string]string{}
	for name := range zfsProperties {
		if value, own := d.Own(name); own {
			m[name] = value
		}
	}
	if HasAutomaticSync(d) {
		delete(m, "sync")
	}
	return m
}

// HasAutomaticSync reports whether d has the sync=always that Tarn sets for a writer on the network.
func HasAutomaticSync(d zfs.Dataset) bool {
	value, _ := d.Own("sync")
	mark, isMarked := d.Own(volume.PropSync)
	return isMarked && mark == value
}
