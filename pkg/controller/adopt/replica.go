package adopt

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// defaultName returns the name of the volume that a dataset becomes. A replica that is still
// named after its volume or tombstone gets the volume's name back, and with it the volume's ID.
func defaultName(dataset string, former *record.Former) string {
	last := path.Base(dataset)
	if former == nil || former.Name == "" {
		return last
	}
	if slices.Contains([]string{last, record.OriginalName(strings.TrimPrefix(last, record.TombstonePrefix))}, volume.NameComponent(former.Name)) {
		return former.Name
	}
	return last
}

// checkLocation returns an error if the dataset belongs to a driver. A replica belongs to no
// driver, unless it is in the hidden datasets or among the volumes of another pool.
func (a *adoption) checkLocation(ctx context.Context) error {
	d, above := a.dataset, path.Dir(a.dataset.Name)
	driver := record.ReadDriverMark(d).Driver
	switch {
	case strings.HasPrefix(d.Name, a.p.Dataset(record.DivergedPrefix)):
		return nil
	case above == a.p.Parent && record.IsMarked(d) && !record.IsIdleReplica(d):
		return fault.New(fault.Exists, "%s is a volume already: see `tarn volumes`", d.Name)
	case above == a.p.Parent || driver == "":
		return nil
	}
	refusal := fault.New(fault.Precondition, "%s cannot be adopted: it is below a parent dataset that is managed by driver %q", d.Name, driver)
	if !record.IsIdleReplica(d) {
		return refusal
	}
	for _, p := range a.ad.pools.All() {
		if slices.Contains([]string{p.Parent, p.Dataset(record.TombstoneDir), p.Dataset(record.IncomingDir)}, above) {
			return refusal
		}
	}
	// A backup of a whole parent includes the driver's mark. A daemon makes the mark local
	// when it starts to serve such a parent.
	for name := above; name != "." && name != a.p.Parent; name = path.Dir(name) {
		ancestor, err := a.ad.cfg.ZFS.Get(ctx, name)
		if err != nil {
			return pool.WrapError(err, "read %s", name)
		}
		if record.ReadDriverMark(ancestor).IsLocal() {
			return refusal
		}
	}
	return nil
}

// reserveAgain calls pool.Set.ReserveAgain, unless the reservation would take the pool below its floor.
func (a *adoption) reserveAgain(ctx context.Context, r *record.Volume) (warning string, err error) {
	missing := r.MissingReservation(class.SizeSettings(r.Params, r.SizeBytes))
	if isUnreserved := len(missing) > 0 && r.Dataset.Bytes("refreservation") < r.SizeBytes; isUnreserved {
		switch err := a.ad.guard.CheckReservation(ctx, a.p, r.Params, r.SizeBytes); {
		case errors.Is(err, zfs.ErrNoSpace):
			return fmt.Sprintf("the pool has no room for the reservation of volume %s: %s", r.ID, pool.ReserveRemedy(missing[0], r.Dataset.Name)), nil
		case err != nil:
			return "", err
		}
	}
	return a.ad.pools.ReserveAgain(ctx, r, r.Dataset.Name)
}

// tidyReplica gives a new volume the state that `zfs receive` does not preserve. The volume works
// without these steps, so their failures are only warnings.
func (a *adoption) tidyReplica(ctx context.Context, r *record.Volume) {
	warning, err := a.reserveAgain(ctx, r)
	if warning != "" {
		a.warn("%s", warning)
	}
	if a.former.PolicyErr != nil {
		a.warn("%v", a.former.PolicyErr)
	}
	if rule := r.Policy.Snapshots; !rule.IsZero() {
		a.warn("volume %s keeps the schedule %s, which also expires its older scheduled snapshots: change it with `tarn protect`", r.ID, rule)
	}
	snapshots, unlisted := a.ad.cfg.ZFS.Snapshots(ctx, a.p.Parent)
	err = errors.Join(err, unlisted)
	for _, d := range snapshots {
		_, hasFormerID := d.Own(volume.PropVolume)
		switch of, name, _ := zfs.CutSnapshot(d.Name); {
		case of != r.Dataset.Name:
		case record.IsHiddenName(name):
			if failed := a.ad.cfg.ZFS.DestroyDeferred(ctx, d.Name); !errors.Is(failed, zfs.ErrNotExist) {
				err = errors.Join(err, failed)
			}
		case hasFormerID && a.name != a.former.Name: // that ID belongs to the snapshot of the original
			err = errors.Join(err, a.ad.cfg.ZFS.Inherit(ctx, d.Name, volume.PropVolume))
		}
	}
	if err != nil {
		a.warn("volume %s is usable, but: %v", r.ID, err)
	}
}

// warnAboutOrigin warns if a new volume is a clone of a dataset that the driver does not manage.
func (a *adoption) warnAboutOrigin(r *record.Volume) {
	snapshot, isClone := r.Dataset.Value("origin")
	origin, _, _ := zfs.CutSnapshot(snapshot)
	if _, managed := a.p.VolumeOf(origin); isClone && !managed {
		a.warn("volume %s is a clone of %s: keep that dataset, because `zfs destroy -R` would destroy the volume too", r.ID, origin)
	}
}
