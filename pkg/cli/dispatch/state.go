package dispatch

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// withState calls the host that has an earlier state of a volume. It prefers the live volume, as past.Finder does, and then
// searches the deleted volumes of all hosts. use gets the name to pass on, and an ID that selects the host.
func (f *Fleet) withState(ctx context.Context, name, snapshot string, use func(passed, id string) error) error {
	name, snapshot = strings.TrimSpace(name), strings.TrimSpace(snapshot)
	id, missing := f.FindVolume(ctx, name)
	switch {
	case missing != nil && fault.Kind(missing) != fault.NotFound:
		return missing
	case snapshot == record.TrashLabel:
		missing = fault.New(fault.NotFound, "%q is not in the trash: use a volume from `tarn trash list`", volume.Printable(name))
	case missing == nil:
		if missing = use(id, id); fault.Kind(missing) != fault.NotFound {
			return missing
		}
	}
	found, unread := f.deletedWith(ctx, name, id, snapshot)
	names := slices.Sorted(maps.Keys(found))
	switch {
	case len(names) == 0:
		return errors.Join(missing, unread)
	case len(names) > 1:
		return fault.New(fault.Invalid, "%q matches several deleted volumes: use one of %s", volume.Printable(name), volume.ShortList(names))
	case unread != nil && names[0] != name:
		return doubtError(name, names[0], unread)
	}
	return use(names[0], found[names[0]])
}

// deletedWith returns the IDs of the deleted volumes that have a snapshot, by their UUIDs or else by their datasets.
// liveID is empty unless name refers to a live volume.
func (f *Fleet) deletedWith(ctx context.Context, name, liveID, snapshot string) (map[string]string, error) {
	var live api.Names
	if liveID != "" {
		list := f.readIndex(ctx, poolOf(liveID)).volumes
		if i := slices.IndexFunc(list, func(v api.Names) bool { return v.ID == liveID }); i >= 0 && list[i].UUID != name {
			live = list[i]
		}
	}
	isMeant := func(id, uuid, dataset string, o volume.Owner) bool {
		return record.RefersTo(name, id, uuid, dataset, o) || id == live.ID || o.Claim != "" && o.HasClaimOf(live.Owner)
	}
	trash, unread := listPools(ctx, f, api.ListPoolTrash, f.Pools...)
	found, uuids := map[string]string{}, map[string]string{}
	for _, e := range trash {
		if uuids[poolOf(e.ID)+" "+e.Dataset] = e.UUID; snapshot == record.TrashLabel && isMeant(e.ID, e.UUID, e.Dataset, e.Owner) {
			found[e.UUID] = e.ID
		}
	}
	if snapshot == record.TrashLabel {
		return found, unread
	}
	snapshots, err := f.Snapshots(ctx)
	for _, e := range snapshots {
		dataset, _, _ := zfs.CutSnapshot(e.Dataset)
		uuid := uuids[poolOf(e.Volume)+" "+dataset]
		_, mismatch := report.FindSnapshot(volume.ID{}, []report.SnapshotEntry{e}, snapshot)
		if e.VolumeDeleted && mismatch == nil && isMeant(e.Volume, uuid, dataset, e.Owner) {
			found[cmp.Or(uuid, dataset)] = e.Volume
		}
	}
	return found, cmp.Or(unread, err)
}
