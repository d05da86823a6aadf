package localaccess

import (
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// CheckResize returns fault.Precondition if a new size would harm a filesystem that is mounted on the storage host.
//
// OpenZFS reports each `zfs set volsize`, even of the same size, as a change of the medium (zvol_check_events in
// zvol_os.c). At the next open of the device, Linux then discards the unsynced writes of the filesystem on it, or shuts
// that filesystem down (disk_check_media_change in block/disk-events.c). Commit 6e57236ed6e0 ended that in Linux 6.7.
// See https://github.com/openzfs/zfs/issues/18758.
func (l *Local) CheckResize(r *record.Volume) error {
	if l == nil || r.DatasetKind() != volume.Disk {
		return nil
	}
	release, err := l.Machine.KernelRelease()
	if err != nil {
		return err
	}
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err == nil && (major > 6 || major == 6 && minor >= 7) {
		return nil
	}
	if l.mayBeStaged(r) {
		return fault.New(fault.Precondition, "cannot expand volume %s while it is attached on the storage host, because Linux %s would discard its unsynced writes: "+
			"stop its pods until it has grown, or use Linux 6.7 or later", r.ID, release)
	}
	isMounted, err := l.Machine.HasFilesystem(r.Dataset.Name)
	switch {
	case err != nil:
		return fault.New(fault.Unavailable, "cannot determine whether volume %s is mounted on the storage host: %w", r.ID, err)
	case isMounted:
		return fault.New(fault.Precondition, "cannot expand volume %s while a filesystem is mounted from it on the storage host, because Linux %s would discard its unsynced writes: "+
			"unmount the filesystem or stop its pods until it has grown, or use Linux 6.7 or later", r.ID, release)
	}
	return nil
}

// mayBeStaged reports whether the node service can mount a disk at any moment.
func (l *Local) mayBeStaged(r *record.Volume) bool {
	if node := r.LocalNode(); node != "" {
		return r.Publications[node].Type != volume.Block
	}
	return l.HasGrant(r) // a pod can outlast a publication that was removed by hand
}
