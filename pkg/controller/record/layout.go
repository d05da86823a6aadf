package record

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Layout derives the names of a pool's datasets, and finds the volume that a name belongs to.
type Layout struct {
	// Name is the pool's name in volume IDs, and Parent is the dataset below which its volumes are.
	Name, Parent string
}

// Incoming returns the dataset that receives the copy for a volume. The name is derived from the
// volume's ID, so that a retry finds an interrupted copy.
func (l Layout) Incoming(id volume.ID) string {
	return l.Dataset(IncomingDir) + "/" + id.Component
}

// Dataset returns the name of a child of the parent.
func (l Layout) Dataset(component string) string { return l.Parent + "/" + component }

// ReadChild parses a child of the pool's parent dataset. It returns false unless d is a volume.
func (l Layout) ReadChild(d zfs.Dataset) (*Volume, bool) {
	id := volume.ID{Pool: l.Name, Component: strings.TrimPrefix(d.Name, l.Parent+"/")}
	if _, err := volume.ParseID(id.String()); err != nil {
		return nil, false
	}
	return Read(id, d)
}

// SnapshotID returns the CSI ID of a snapshot. This also works for
// snapshots of deleted and rebound volumes. It returns false if the snapshot has no ID, as is the case
// for the driver's internal snapshots.
func (l Layout) SnapshotID(d zfs.Dataset) (volume.SnapshotID, bool) {
	dataset, name, _ := zfs.CutSnapshot(d.Name)
	vol, ok := l.VolumeOf(dataset)
	if !ok || !volume.ValidComponent(name) {
		return volume.SnapshotID{}, false
	}
	if former, _ := d.Own(volume.PropVolume); volume.ValidComponent(former) {
		vol.Component = former
	}
	return volume.SnapshotID{Volume: vol, Component: name}, true
}

// VolumeOf returns the volume ID that corresponds to a dataset name. For the dataset of a
// deleted volume (a tombstone), it returns the ID that the volume had. It returns false for
// all other datasets.
func (l Layout) VolumeOf(dataset string) (volume.ID, bool) {
	component := strings.TrimPrefix(dataset, l.Parent+"/")
	for _, prefix := range []string{TombstoneDir + "/", TombstonePrefix} {
		if name, isTombstone := strings.CutPrefix(dataset, l.Dataset(prefix)); isTombstone {
			component = OriginalName(name)
		}
	}
	return volume.ID{Pool: l.Name, Component: component}, volume.ValidComponent(component)
}

// InheritsKey reports whether volumes with the given encryption root inherit their key from the
// pool. That is the case if root is the parent dataset or one of its ancestors.
func (l Layout) InheritsKey(root string) bool { return strings.HasPrefix(l.Parent+"/", root+"/") }

// CanMove reports whether ZFS allows moving a volume into TombstoneDir.
func (l Layout) CanMove(d zfs.Dataset) bool {
	root := d.EncryptionRoot()
	return root == "" || root == d.Name || l.InheritsKey(root)
}

// CommonAncestor returns the nearest dataset that contains all of the given tombstones.
func (l Layout) CommonAncestor(tombstones []string) string {
	for _, name := range tombstones {
		if strings.HasPrefix(name, l.Dataset(TombstonePrefix)) {
			return l.Parent
		}
	}
	return l.Dataset(TombstoneDir)
}

// Tombstone returns the dataset name of a volume's tombstone. The UUID distinguishes deleted
// volumes that had the same name.
func (l Layout) Tombstone(r *Volume) string {
	name := l.Dataset(TombstoneDir) + "/" + r.ID.Component
	if !l.CanMove(r.Dataset) {
		name = l.Dataset(TombstonePrefix + r.ID.Component)
	}
	if volume.ValidUUID(r.UUID) {
		name += "." + r.UUID
	}
	return name
}

// TombstoneDir is the name of the dataset that contains a pool's tombstones. A tombstone is
// a deleted volume that cannot be destroyed yet, because it has snapshots or clones. The
// leading dot prevents collisions with volume names.
const TombstoneDir = ".tombstones"

// TombstonePrefix is the name prefix of a tombstone that stays directly below the parent
// dataset. A clone that shares the key of its origin needs such a tombstone, because ZFS
// refuses to move the clone into TombstoneDir (dsl_dir_rename_crypt_check).
const TombstonePrefix = ".tombstone."

// DivergedPrefix starts the name of a child of the parent that has data of a demoted copy. Tarn never
// destroys such a dataset.
const DivergedPrefix = ".diverged."

// IncomingDir is the name of a hidden child of the pool's parent dataset. Full copies and
// encrypted volumes are stored below it until they are finished.
const IncomingDir = ".incoming"

// OriginalName removes the UUID suffix from the name of a tombstone. The result is the name
// that the volume had before it was deleted.
func OriginalName(name string) string {
	if i := strings.LastIndexByte(name, '.'); i >= 0 && volume.ValidUUID(name[i+1:]) {
		return name[:i]
	}
	return name
}

// CopyName returns the name of the temporary snapshot from which the given volume is copied.
// The name depends only on the volume ID, so that a retry finds the snapshot.
func CopyName(id volume.ID) string {
	sum := sha256.Sum256([]byte(id.String()))
	return CopyPrefix + hex.EncodeToString(sum[:16])
}

// ContainerSpec describes an unmounted filesystem that only holds other datasets.
func ContainerSpec(dataset string) zfs.Spec {
	return zfs.Spec{Name: dataset, Properties: []zfs.Setting{{Name: "mountpoint", Value: "none"}, {Name: "canmount", Value: "off"}}}
}
