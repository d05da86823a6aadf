package controller

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// formerVolume holds the facts about a volume that remain true for its replica. The UUID, the
// publications, the source and the marks for content and trash describe only the original.
type formerVolume struct {
	name   string
	params class.Params
	caps   []string
	owner  volume.Owner
	claims claims
	// createdBytes is the size before any expansion, or -1.
	createdBytes int64
}

// readFormerVolume returns nil unless d has the readable request of a volume of its type.
func readFormerVolume(d zfs.Dataset) *formerVolume {
	var stored request
	if raw, _ := d.Own(volume.PropRequest); json.Unmarshal([]byte(raw), &stored) != nil || len(stored.Capabilities) == 0 {
		return nil
	}
	p, err := class.FromCanonical(stored.Parameters)
	if err != nil || datasetTypes[volume.KindOf(p.Protocol)] != d.Type() {
		return nil
	}
	size, _ := d.Own(volume.PropSize)
	v := &formerVolume{params: p, caps: stored.Capabilities, owner: readOwner(d), claims: readClaims(d), createdBytes: class.ParseBytes(size)}
	if p.Ephemeral {
		v.params.Ephemeral, v.owner = false, volume.Owner{}
	}
	if raw, _ := d.Own(volume.PropName); json.Unmarshal([]byte(raw), &v.name) != nil {
		v.name = ""
	}
	return v
}

// datasetTypes holds the type of dataset that each protocol serves.
var datasetTypes = map[volume.Kind]zfs.Type{volume.Filesystem: zfs.Filesystem, volume.Disk: zfs.Volume}

// defaultName returns the name of the volume that a dataset becomes. A replica that is still
// named after its volume or tombstone gets the volume's name back, and with it the volume's ID.
func defaultName(dataset string, former *formerVolume) string {
	last := path.Base(dataset)
	if former == nil || former.name == "" {
		return last
	}
	if slices.Contains([]string{last, originalName(strings.TrimPrefix(last, tombstonePrefix))}, volume.NameComponent(former.name)) {
		return former.name
	}
	return last
}

// settings returns the properties that a volume with the given name keeps from the former volume.
func (v *formerVolume) settings(name string) ([]zfs.Setting, error) {
	o := v.owner
	if name != v.name {
		o.Volume = "" // that PersistentVolume refers to the ID of the original
	}
	return v.claims.appendTo(ownerSettings(o))
}

// isIdleReplica reports whether d is a received volume that this host has not published.
func isIdleReplica(d zfs.Dataset) bool {
	return d.IsReceived(volume.PropName) && len(d.LocalPrefix(volume.PropNode)) == 0
}

// checkLocation returns an error if the dataset belongs to a driver. A replica belongs to no
// driver, unless it is in the hidden datasets or among the volumes of another pool.
func (a *adoption) checkLocation(ctx context.Context) error {
	d, above := a.dataset, path.Dir(a.dataset.Name)
	driver := readDriverMark(d).Driver
	switch {
	case above == a.p.Parent && isMarked(d) && !isIdleReplica(d):
		return fault.New(fault.Exists, "%s is a volume already: see `tarn volumes`", d.Name)
	case above == a.p.Parent || driver == "":
		return nil
	}
	refusal := fault.New(fault.Precondition, "%s cannot be adopted: it is below a parent dataset that is managed by driver %q", d.Name, driver)
	if !isIdleReplica(d) {
		return refusal
	}
	for _, p := range a.all() {
		if slices.Contains([]string{p.Parent, p.dataset(tombstoneDir), p.dataset(incomingDir)}, above) {
			return refusal
		}
	}
	// A backup of a whole parent includes the driver's mark. A daemon makes the mark local
	// when it starts to serve such a parent.
	for name := above; name != "." && name != a.p.Parent; name = path.Dir(name) {
		ancestor, err := a.cfg.ZFS.Get(ctx, name)
		if err != nil {
			return wrapZFSError(err, "read %s", name)
		}
		if readDriverMark(ancestor).isLocal() {
			return refusal
		}
	}
	return nil
}

// tidyReplica gives a new volume the state that `zfs receive` does not preserve. The volume works
// without these steps, so their failures are only warnings.
func (a *adoption) tidyReplica(ctx context.Context, r *record) {
	warning, err := a.reserveAgain(ctx, r, r.dataset.Name)
	if warning != "" {
		a.warn("%s", warning)
	}
	snapshots, unlisted := a.cfg.ZFS.Snapshots(ctx, a.p.Parent)
	err = errors.Join(err, unlisted)
	for _, d := range snapshots {
		if of, name, _ := zfs.CutSnapshot(d.Name); of == r.dataset.Name && isHiddenName(name) {
			if failed := a.cfg.ZFS.DestroyDeferred(ctx, d.Name); !errors.Is(failed, zfs.ErrNotExist) {
				err = errors.Join(err, failed)
			}
		}
	}
	if err != nil {
		a.warn("volume %s is usable, but: %v", r.id, err)
	}
}

// warnAboutOrigin warns if a new volume is a clone of a dataset that the driver does not manage.
func (a *adoption) warnAboutOrigin(r *record) {
	snapshot, isClone := r.dataset.Value("origin")
	origin, _, _ := zfs.CutSnapshot(snapshot)
	if _, managed := a.p.volumeOf(origin); isClone && !managed {
		a.warn("volume %s is a clone of %s: keep that dataset, because `zfs destroy -R` would destroy the volume too", r.id, origin)
	}
}
