package localaccess

import (
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// SnapdirSettings returns snapdir=disabled for a dataset that gets a local pod, unless someone has chosen a value.
//
// ZFS mounts a snapshot on the host when a pod looks into .zfs/snapshot. The pod never sees that mount, so the kernel
// repeats the attempt, and OpenZFS 2.3 stacks a further mount each time (zfsctl_snapshot_mount in zfs_ctldir.c).
func (l *Local) SnapdirSettings(r *record.Volume, publication record.Publication) ([]zfs.Setting, error) {
	value, _ := r.Dataset.Value("snapdir")
	if _, isChosen := r.Dataset.Own("snapdir"); !publication.IsLocal() || value != "hidden" || isChosen || l.CanDisableSnapdir == nil {
		return nil, nil
	}
	if can, err := l.CanDisableSnapdir(); !can {
		return nil, err
	}
	return []zfs.Setting{{Name: "snapdir", Value: zfs.SnapdirDisabled}}, nil
}
