package mover

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// adoptedValues has the values that each volume gets, whatever its dataset had.
var adoptedValues = map[zfs.Type]map[string]string{
	zfs.Filesystem: {"canmount": "on", "devices": "off", "setuid": "off", "sharenfs": "off", "sharesmb": "off"},
	zfs.Volume:     {"volmode": "dev"},
}

// uninheritedEndings matches the native properties that have a source, but that no child inherits (zfsprops(7)). These are
// listed instead of the others, so that an import also keeps the properties of a newer ZFS.
var uninheritedEndings = []string{"quota", "reservation", "_limit", "_count", "context", "canmount", "keylocation", "volsize"}

func isUserProperty(name string) bool { return strings.Contains(name, ":") }

// passesOn reports whether a dataset has a value for a property that children inherit. Tarn's own properties do not count.
func passesOn(d zfs.Dataset, name string) bool {
	if isUserProperty(name) {
		_, isSet := d.Value(name)
		return isSet && !strings.HasPrefix(name, volume.PropPrefix)
	}
	isUninherited := slices.ContainsFunc(uninheritedEndings, func(ending string) bool { return strings.HasSuffix(name, ending) })
	return d.IsSettable(name) && !isUninherited
}

// change is a property whose value differs after the move. An empty value means that the property is not set.
type change struct{ name, from, to string }

// propertyPlan describes what a move does to the properties of a dataset, other than its quotas.
type propertyPlan struct {
	// kept has the inherited values that become the dataset's own, because the new parent has other values.
	kept []zfs.Setting
	// imposed has the values that the mover sets although the dataset had others.
	imposed []zfs.Setting
	changes []change
}

// planProperties compares a dataset with the volume that it becomes below a parent.
func planProperties(d, parent zfs.Dataset, volumeName string) (plan propertyPlan) {
	names := slices.Concat(d.PropertyNames(), parent.PropertyNames())
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		now, isKnown := d.Stored(name)
		next, _ := parent.Stored(name)
		_, isOwn := d.Own(name)
		adopted, isAdopted := adoptedValues[d.Type()][name]
		isInheritable := passesOn(d, name) && (isUserProperty(name) || passesOn(parent, name))
		isNewlyPassedOn := !isKnown && isUserProperty(name) && passesOn(parent, name)
		switch {
		case isAdopted:
			plan.addChange(name, now, adopted)
		case name == "mountpoint":
			if keepsPath := isOwn && path.IsAbs(now); isKnown && !keepsPath {
				plan.addChange(name, now, path.Join(next, volumeName))
			}
		case isOwn:
		case name == "sync":
			plan.addSync(d, now, next)
		case isNewlyPassedOn: // ZFS cannot hide a user property from a child
			plan.addChange(name, "", next)
		case isKnown && isInheritable && now != next:
			plan.kept = append(plan.kept, zfs.Setting{Name: name, Value: now})
		}
	}
	return plan
}

func (p *propertyPlan) addChange(name, from, to string) {
	if from != to {
		p.changes = append(p.changes, change{name, from, to})
	}
}

// addSync plans an inherited value of sync. It never makes a weak value the dataset's own, because Tarn would take that
// for the administrator's choice, and a crash of the host would then lose confirmed writes.
func (p *propertyPlan) addSync(d zfs.Dataset, now, next string) {
	isDisk, isUnsafeNext := d.Type() == zfs.Volume, next == "disabled"
	isWeak := now == "disabled" || now == "standard" && isDisk
	switch {
	case !isWeak && now != next:
		p.kept = append(p.kept, zfs.Setting{Name: "sync", Value: now})
	case !isWeak:
	case isDisk && !isUnsafeNext: // the disk inherits sync=always, or gets it with its first writer on the network
		p.addChange("sync", now, "always")
	case now == "disabled":
		p.addChange("sync", now, next)
	default: // no publication replaces an inherited sync=disabled
		p.addChange("sync", now, "always")
		p.imposed = append(p.imposed, zfs.Setting{Name: "sync", Value: "always"})
	}
}

// undoableProperties returns the properties that the move, or Tarn after the move, can change on a dataset.
func undoableProperties(d zfs.Dataset, plan propertyPlan) []string {
	names := []string{"canmount", "quota", "refquota"}
	for _, name := range d.PropertyNames() {
		if !isUserProperty(name) && passesOn(d, name) {
			names = append(names, name)
		}
	}
	for _, s := range plan.kept {
		names = append(names, s.Name)
	}
	return names
}

// detachFromParent makes the inherited properties the dataset's own. It also removes a quota, which would cap expansions
// and count snapshots.
func (c *call) detachFromParent(ctx context.Context, p *pool.Pool) error {
	parent, err := c.ZFS.Get(ctx, p.Parent)
	// The options of a mount hide some properties, so read them again after the unmount.
	if err := cmp.Or(err, c.reload(ctx, c.dataset.Name)); err != nil {
		return err
	}
	plan := planProperties(c.dataset, parent, c.Source.VolumeName())
	list := slices.Concat(plan.kept, plan.imposed)
	if c.dataset.Bytes("quota") > 0 {
		list = append(list, zfs.Setting{Name: "quota", Value: "none"})
	}
	if err := c.remember(ctx, undoableProperties(c.dataset, plan)...); err != nil || len(list) == 0 {
		return err
	}
	return pool.WrapError(c.ZFS.SetAll(ctx, c.dataset.Name, list), "set the properties of %s", c.dataset.Name)
}
