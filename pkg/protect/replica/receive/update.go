package receive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// sharing lists the properties with which ZFS would export a volume to everybody.
var sharing = []string{"sharenfs", "sharesmb"}

// difference returns the changes that give a dataset the wanted properties. It ignores the key record,
// which must change only with a stream.
func difference(d zfs.Dataset, wanted map[string]string) (set []zfs.Setting, cleared []string) {
	isKey := func(name string) bool { return strings.HasPrefix(name+".", volume.PropKey+".") }
	have := manifest.PropertiesOf(d)
	if name, isMarked := d.Own(volume.PropReplaces); isMarked {
		have[volume.PropReplaces] = name
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if value, ok := have[name]; (!ok || value != wanted[name]) && !isKey(name) {
			set = append(set, zfs.Setting{Name: name, Value: wanted[name]})
		}
	}
	isFilesystemVolume := wanted[volume.PropUUID] != "" && d.Type() == zfs.Filesystem && !d.Snapshot()
	for _, name := range sharing {
		if value, _ := d.Own(name); isFilesystemVolume && value != "off" {
			set = append(set, zfs.Setting{Name: name, Value: "off"})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		switch _, isWanted := wanted[name]; {
		case isWanted || isKey(name):
		case manifest.Resets[name] != "":
			set = append(set, zfs.Setting{Name: name, Value: manifest.Resets[name]})
		default:
			cleared = append(cleared, name)
		}
	}
	return set, cleared
}

// toleratedLoss is the fraction of its free space that a volume may lose on other disks.
const toleratedLoss = 0.1

// propertiesFor returns the properties for the current copy of a volume. Another layout of disks can need more space
// for the same data, so the quota grows by that amount. ZFS also refuses a refquota below the referenced space.
func propertiesFor(v manifest.Volume, d zfs.Dataset) map[string]string {
	properties := maps.Clone(v.Properties)
	if quota, err := strconv.ParseInt(properties["refquota"], 10, 64); err == nil {
		used := d.Bytes("referenced")
		room := max(quota-v.Snapshots[len(v.Snapshots)-1].DataBytes, 0)
		if float64(quota-used) < (1-toleratedLoss)*float64(room) {
			properties["refquota"] = strconv.FormatInt(used+room, 10)
		}
	}
	return properties
}

// hasProperties reports whether setProperties has succeeded. Depending on its version, ZFS prints xattr=on for
// dir or for sa.
func hasProperties(d zfs.Dataset, wanted map[string]string) bool {
	set, cleared := difference(d, wanted)
	return len(cleared) == 0 && !slices.ContainsFunc(set, func(s zfs.Setting) bool {
		printed, isSet := d.Own(s.Name)
		return s.Name != "xattr" || !isSet || printed == "off" || s.Value == "off"
	})
}

func (c Copy) setProperties(ctx context.Context, d zfs.Dataset, wanted map[string]string) (changed bool, err error) {
	set, cleared := difference(d, wanted)
	for _, name := range cleared {
		if err := c.ZFS.Inherit(ctx, d.Name, name); err != nil {
			return true, err
		}
	}
	return len(set)+len(cleared) > 0, c.setAll(ctx, d.Name, set)
}

// setAll accepts an empty list. If ZFS refuses a native property, setAll names it, and still sets the others.
func (c Copy) setAll(ctx context.Context, name string, list []zfs.Setting) error {
	if len(list) == 0 {
		return nil
	}
	if err := c.ZFS.SetAll(ctx, name, list); !errors.Is(err, zfs.ErrBadValue) {
		return err
	}
	var refusal error
	var user []zfs.Setting
	for _, s := range list {
		if strings.Contains(s.Name, ":") {
			user = append(user, s)
		} else if err := c.ZFS.SetAll(ctx, name, []zfs.Setting{s}); errors.Is(err, zfs.ErrBadValue) {
			refusal = cmp.Or(refusal, fmt.Errorf("the receiver refuses %s=%s: %w", s.Name, s.Value, err))
		} else if err != nil {
			return err
		}
	}
	if len(user) == 0 {
		return refusal
	}
	return cmp.Or(c.ZFS.SetAll(ctx, name, user), refusal)
}

// setNotes stores manifest.Manifest.Notes.
func (c Copy) setNotes(ctx context.Context, incoming zfs.Dataset, notes map[string]string) error {
	properties := manifest.PropertiesOf(incoming)
	maps.DeleteFunc(properties, func(name, _ string) bool { return manifest.IsNote(name) })
	maps.Copy(properties, notes)
	_, err := c.setProperties(ctx, incoming, properties)
	return err
}

func withoutPublications(d zfs.Dataset) map[string]string {
	properties := manifest.PropertiesOf(d)
	maps.DeleteFunc(properties, func(name, _ string) bool { return strings.HasPrefix(name, volume.PropNode) })
	return properties
}

// setParent sets the inherited properties that differ, and passes on the sender's demand for isolation.
func (c Copy) setParent(ctx context.Context, parent zfs.Dataset, m manifest.Manifest) error {
	var list []zfs.Setting
	if m.NeedsIsolation && !record.NeedsIsolation(parent) {
		list = append(list, record.IsolationSetting)
	}
	for name, value := range m.Parent {
		s := zfs.Setting{Name: name, Value: value}
		if have, _ := parent.Value(name); have != value {
			list = append(list, s)
		}
	}
	return c.setAll(ctx, c.Parent, list)
}

// raiseQuotas follows an expansion before the streams, which could otherwise exceed the old size.
func (c Copy) raiseQuotas(ctx context.Context, v manifest.Volume, e *manifest.Entry) error {
	set, _ := difference(e.Dataset, v.Properties)
	set = slices.DeleteFunc(set, func(s zfs.Setting) bool {
		bytes := v.Dataset(c.Parent).Bytes(s.Name)
		hasQuota := strings.HasSuffix(s.Name, "quota") && e.Bytes(s.Name) != 0
		isLower := bytes > 0 && bytes < max(e.Bytes(s.Name), e.Bytes("referenced"))
		return !hasQuota || isLower
	})
	return c.setAll(ctx, e.Name, set)
}

// updateVolumes gives the received volumes their snapshots and properties.
func (r *Round) updateVolumes(ctx context.Context, l listing) (bool, error) {
	var stale []zfs.Dataset
	for _, v := range r.intact() {
		if e := l.volumes[v.UUID]; e != nil {
			stale = append(stale, staleSnapshots(v, e)...)
		}
	}
	// A single snapshot can be in use. The next round finds it again.
	if _, err := r.ZFS.DestroyEach(ctx, manifest.Names(slices.DeleteFunc(stale, isPinned))); err != nil {
		return false, err
	}
	return r.eachIntact(ctx, func(v manifest.Volume) (bool, error) {
		e := l.volumes[v.UUID]
		if e == nil || !v.IsCurrentAt(commonBase(v, e.Snapshots)) {
			return false, nil // readBack reports it
		}
		renamed, err := r.updateSnapshots(ctx, v, e)
		if err != nil {
			return true, err
		}
		changed, err := r.setVolumeProperties(ctx, v, e.Dataset)
		return renamed || changed, err
	})
}

// staleSnapshots returns the snapshots of Tarn that a current volume no longer needs.
func staleSnapshots(v manifest.Volume, e *manifest.Entry) []zfs.Dataset {
	base := commonBase(v, e.Snapshots)
	if !v.IsCurrentAt(base) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(e.Snapshots[:e.Index(base)]), func(d zfs.Dataset) bool {
		i := v.Index(manifest.GUID(d))
		senderKeepsIt := i >= 0 && v.Snapshots[i].IsKept()
		return record.IsForeignSnapshot(d) || senderKeepsIt
	})
}

// updateSnapshots goes from the oldest snapshot to the newest, because a newer one can have the name of a deleted one.
func (r *Round) updateSnapshots(ctx context.Context, v manifest.Volume, e *manifest.Entry) (changed bool, err error) {
	for _, d := range e.Snapshots {
		// A deleted snapshot that a hold or a retired dataset needs gets a hidden name.
		wanted := manifest.Snapshot{Name: r.Manifest.Prefix() + manifest.GUID(d)}
		if i := v.Index(manifest.GUID(d)); i >= 0 && hasOwnName(v.Snapshots[i]) {
			wanted = v.Snapshots[i]
		} else if !isPinned(d) || record.IsForeignSnapshot(d) || record.IsRoundSnapshot(d.Name) {
			continue
		}
		if name, _ := d.Own(volume.PropReplaces); name == wanted.Name && name != manifest.ShortName(d) {
			// A promotion needs the mark until the snapshot has its name.
			if err := r.nameSnapshot(ctx, e, d); err != nil {
				return true, err
			}
			d.Name = e.Name + "@" + name
		}
		isSet, err := r.setProperties(ctx, d, wanted.Properties)
		name := e.Name + "@" + wanted.Name
		needsRename := name != d.Name
		changed = changed || isSet || needsRename
		if err == nil && needsRename {
			err = r.ZFS.Rename(ctx, d.Name, name)
		}
		deferred, _ := d.Value("defer_destroy")
		mustEndWithClones := wanted.IsDeferred && deferred != "on" && len(d.Clones()) > 0
		if err == nil && mustEndWithClones {
			err = r.ZFS.DestroyDeferred(ctx, name)
		}
		if err != nil {
			return true, err
		}
	}
	return changed, nil
}

// hasOwnName reports whether the controller finds a snapshot by its name.
func hasOwnName(s manifest.Snapshot) bool {
	isControllerSnapshot := record.IsHiddenName(s.Name) && !s.IsRound()
	return s.IsRequired || s.IsScheduled || isControllerSnapshot
}
