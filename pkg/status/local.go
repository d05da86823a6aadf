package status

import (
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// enoughBytes is the free space with which even a large volume is not nearly full.
const enoughBytes = 10 << 30

// examineLocalWrites reports the risk and the loss of mapped writes, which package writeback explains.
func examineLocalWrites(v *report.Volume) (l Results) {
	name := "volume " + v.ID
	if s := v.LocalSpace; s != nil {
		l = append(l, rule(name, when(s.AvailableBytes < min(s.SizeBytes/10, enoughBytes), LocalVolumeNearlyFull, "nearly full under a local pod",
			"%s has only %s of %s free, and once it is full, ZFS drops a local pod's writes through mmap without an error",
			name, volume.Size(s.AvailableBytes).Rounded(), volume.Size(s.SizeBytes).Rounded())))
	}
	if v.UnsavedWrites != "" {
		l = append(l, rule(name, when(true, LocalWritesUnsaved, "with unsaved writes",
			"%s was full when it was detached at %s, so its last writes through mmap are lost, unless it gets space before dataset %s is unmounted",
			name, volume.Printable(v.UnsavedWrites), v.Dataset)))
	}
	for i := range l {
		l[i].Volume = &v.Entry
	}
	return l
}
