package adopt

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// moveSnapshot is the name of the temporary snapshot of a cloneMove.
const moveSnapshot = ".move"

// cloneMove gives an encrypted clone another parent, which `zfs rename` refuses to do. It clones
// the dataset under the new name, promotes the new clone so that it takes over the snapshots, and
// destroys the old dataset. No data is copied, and the origin and its key stay as they are.
type cloneMove struct {
	zfs      pool.ZFS
	guard    *room.Guard
	from, to string
}

func (m cloneMove) snapshotOf(dataset string) string { return dataset + "@" + moveSnapshot }

// isUnfinished reports whether the two datasets are left from an interrupted move.
func (m cloneMove) isUnfinished(from, to zfs.Dataset) bool {
	return m.isCloneOf(to, m.from) || m.isCloneOf(from, m.to)
}

func (m cloneMove) isCloneOf(d zfs.Dataset, other string) bool {
	origin, _ := d.Value("origin")
	return origin == m.snapshotOf(other)
}

// begin creates the new dataset with the own properties of d. The given settings replace the
// driver's properties, and take precedence over the others.
func (m cloneMove) begin(ctx context.Context, d zfs.Dataset, settings []zfs.Setting) error {
	values := map[string]string{}
	for _, name := range d.OwnPropertyNames("") {
		if !strings.HasPrefix(name, volume.PropPrefix) {
			values[name], _ = d.Own(name)
		}
	}
	for _, s := range settings {
		values[s.Name] = s.Value
	}
	// Clone sets the size and canmount. A second reservation may not fit while both datasets exist.
	// ZFS lists the two counts as set on the dataset, but they are read-only.
	for _, name := range []string{"volsize", "volblocksize", "canmount", "keylocation", "refreservation", "filesystem_count", "snapshot_count"} {
		delete(values, name)
	}
	if !strings.HasPrefix(values["mountpoint"], "/") {
		delete(values, "mountpoint")
	}
	spec := zfs.Spec{Name: m.to, VolumeBytes: d.Bytes("volsize"), Thin: true}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		spec.Properties = append(spec.Properties, zfs.Setting{Name: name, Value: values[name]})
	}
	// The snapshot of an earlier attempt may lack later changes.
	snapshot := m.snapshotOf(m.from)
	if err := m.zfs.Destroy(ctx, snapshot); err != nil && !errors.Is(err, zfs.ErrNotExist) {
		return err
	}
	permit, err := m.guard.AdmitSnapshots(ctx, room.SnapshotRequest{Purpose: room.ForImport, Datasets: []zfs.Dataset{d}})
	if err != nil {
		return err
	}
	if err := permit.Take(ctx, m.zfs, snapshot); err != nil {
		return err
	}
	return m.zfs.Clone(ctx, snapshot, spec)
}

// errChangedDuringMove means that the old dataset has data that the new dataset lacks.
var errChangedDuringMove = errors.New("it has changed since the adoption began")

// finish moves the snapshots to the new dataset, and passes the old dataset to destroy. It can
// be repeated after an interruption.
func (m cloneMove) finish(ctx context.Context, destroy func(zfs.Dataset) error) error {
	old, err := m.zfs.Get(ctx, m.from)
	if err != nil {
		return err
	}
	if old.Bytes("written") > 0 {
		return errChangedDuringMove
	}
	if !m.isCloneOf(old, m.to) {
		if err := m.zfs.Promote(ctx, m.to); err != nil {
			return err
		}
	}
	if err := m.zfs.DestroyDeferred(ctx, m.snapshotOf(m.to)); err != nil {
		return err
	}
	return destroy(old)
}
