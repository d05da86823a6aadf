package publish

import (
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// exportedAs returns the UUIDs of a volume's exports. It is used when the volume's tarn:uuid
// property is damaged. If the UUID is not cached, exportedAs searches the exports for the
// volume's device or mount point.
func (pb *Publisher) exportedAs(ctx context.Context, r *record.Volume) ([]string, error) {
	if uuid, known := pb.pools.Publications().UUID(r.ID); known {
		return []string{uuid}, nil
	}
	source := r.ZvolLink()
	if r.DatasetKind() == volume.Filesystem {
		dir, mounted, err := pb.cfg.Host.MountedAt(ctx, r.Dataset.Name)
		if err != nil || !mounted {
			return nil, err
		}
		source = dir
	}
	var uuids []string
	for _, e := range pb.Exporters(r.DatasetKind()) {
		list, err := e.List(ctx)
		if err != nil {
			return nil, err
		}
		for _, st := range list {
			if st.Source == source && !pb.pools.Publications().Has(st.UUID) {
				uuids = append(uuids, st.UUID)
			}
		}
	}
	return uuids, nil
}

// possibleExporters returns the exporters that may have an export of the volume. The protocol of a
// damaged volume cannot be trusted, so every exporter of its kind is among them.
func (pb *Publisher) possibleExporters(r *record.Volume) ([]export.Exporter, error) {
	protocols := r.DatasetKind().Protocols()
	if r.Err == nil && slices.Contains(protocols, r.Params.Protocol) {
		protocols = []string{r.Params.Protocol}
	}
	list := pb.enabled(protocols)
	if len(list) == 0 {
		return nil, ProtocolDisabledError("volume "+r.ID.String(), protocols[0])
	}
	return list, nil
}

// ClaimDamaged prevents the reconcile from removing the exports of published volumes whose UUID
// property is damaged. It finds each such export and adds the volume to known, under the export's
// UUID.
func (pb *Publisher) ClaimDamaged(ctx context.Context, records []*record.Volume, known map[string]*record.Volume) error {
	for _, r := range records {
		if volume.ValidUUID(r.UUID) || len(r.Publications) == 0 {
			continue
		}
		uuids, err := pb.exportedAs(ctx, r)
		if err != nil {
			return pool.WrapError(err, "find the export of volume %s", r.ID)
		}
		for _, uuid := range uuids {
			known[uuid] = r
		}
	}
	return nil
}

// DamagedAt looks up the dataset behind a device or mount point. If that dataset is a
// published volume and its UUID is damaged, DamagedAt returns the dataset name. Otherwise it
// returns "".
func (pb *Publisher) DamagedAt(ctx context.Context, source string) (string, error) {
	name, err := pb.DatasetAt(ctx, source)
	if err != nil || name == "" {
		return "", err
	}
	d, err := pb.cfg.ZFS.Get(ctx, name)
	if errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrNoParent) {
		return "", nil
	}
	if err != nil {
		return "", pool.WrapError(err, "read %s", name)
	}
	if r, ours := record.Read(volume.ID{}, d); !ours || volume.ValidUUID(r.UUID) || len(r.Publications) == 0 {
		return "", nil
	}
	return name, nil
}
