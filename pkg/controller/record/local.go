package record

import (
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// propLocalWrites marks a filesystem that has been published to a local writer. It outlasts the publication.
const propLocalWrites = "tarn:local-writes"

// HasHadLocalWriter reports whether a pod may ever have written to a filesystem without NFS.
func (r *Volume) HasHadLocalWriter() bool {
	_, isMarked := r.Dataset.Own(propLocalWrites)
	return isMarked
}

// LocalWriterSettings returns the mark for HasHadLocalWriter if a publication needs it and the volume lacks it.
// The mark must be stored before the node gets access.
func (r *Volume) LocalWriterSettings(p Publication) []zfs.Setting {
	if !p.IsLocal() || p.IsReadOnly() || r.Params.Kind() != volume.Filesystem || r.HasHadLocalWriter() {
		return nil
	}
	return []zfs.Setting{{Name: propLocalWrites, Value: "true"}}
}
