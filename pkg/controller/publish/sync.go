package publish

import (
	"context"
	"path"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// syncSettings returns sync=always for a disk that gets a writer, unless someone has chosen a value.
//
// With sync=standard, a zvol confirms a write from memory (zvol_write in module/os/linux/zfs/zvol_os.c).
// A node outlives a crash of this host, keeps its mount, and repeats no confirmed write. Its next flush
// succeeds, so fsync(2) would hide the loss. NFS clients do repeat their writes (RFC 8881, section 18.3.4),
// and the pod of a local or ephemeral volume ends with this host.
func syncSettings(r *record.Volume, publication record.Publication) []zfs.Setting {
	isLastingDisk := r.Params.Kind() == volume.Disk && !r.Params.Ephemeral
	isNetworkWriter := !publication.IsReadOnly() && !publication.IsLocal()
	if !isLastingDisk || !isNetworkWriter {
		return nil
	}
	value, _ := r.Dataset.Value("sync")
	if _, isChosen := r.Dataset.Own("sync"); isChosen || value != "standard" {
		return nil
	}
	return []zfs.Setting{{Name: "sync", Value: "always"}, {Name: volume.PropSync, Value: "always"}}
}

// dropAutomaticSync undoes syncSettings. It inherits the property, because every version of Tarn would take
// sync=standard for a choice, and keep it for the next writer on the network.
func (pb *Publisher) dropAutomaticSync(ctx context.Context, r *record.Volume) (err error) {
	if class.HasAutomaticSync(r.Dataset) {
		var parent zfs.Dataset
		parent, err = pb.cfg.ZFS.Lookup(ctx, path.Dir(r.Dataset.Name))
		if inherited, _ := parent.Value("sync"); err != nil || inherited == "disabled" { // the disk would lose synced writes
			return pool.WrapError(err, "read the parent of volume %s", r.ID)
		}
		err = pb.cfg.ZFS.Inherit(ctx, r.Dataset.Name, "sync")
	}
	if mark, isMarked := r.Dataset.Own(volume.PropSync); isMarked && mark != class.ChosenSync && err == nil {
		err = pb.cfg.ZFS.Inherit(ctx, r.Dataset.Name, volume.PropSync)
	}
	return pool.WrapError(err, "remove sync=always from volume %s", r.ID)
}
