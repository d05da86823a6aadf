package adopt

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// convert sets the missing properties and then turns the dataset into a volume in one atomic
// step. After a failure, convert restores the previous values of those properties.
func (a *adoption) convert(ctx context.Context, marks, native []zfs.Setting) error {
	from := a.request.Dataset
	refuse := func(err error, set []zfs.Setting) error {
		err = pool.WrapError(err, "adopt %s as volume %s", from, a.id)
		set = slices.Clone(set)
		for _, name := range []string{"mountpoint", "canmount"} { // dropStale can change these, so restore them as well
			if a.hasNoMountpoint() && !slices.ContainsFunc(set, func(s zfs.Setting) bool { return s.Name == name }) {
				set = append(set, zfs.Setting{Name: name})
			}
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pool.CleanupTimeout)
		defer cancel()
		if undo := a.ad.pools.RestoreProperties(ctx, &record.Volume{Dataset: a.dataset}, set); undo != nil {
			return fault.New(fault.KindOr(err, fault.Precondition), "%w; cannot restore the previous properties: %v", err, undo)
		}
		return err
	}
	if err := a.dropStale(ctx, marks); err != nil {
		return refuse(err, nil)
	}
	all := slices.Concat(native, marks)
	if a.isInPlace() {
		last := marks[0] // the name property makes the dataset a volume, so set it last
		all = slices.Concat(native, marks[1:])
		if err := a.ad.cfg.ZFS.SetAll(ctx, from, all); err != nil {
			return refuse(err, all)
		}
		if err := a.ad.cfg.ZFS.Set(ctx, from, last); err != nil {
			return refuse(err, append(all, last))
		}
		return nil
	}
	if err := a.ad.cfg.ZFS.SetAll(ctx, from, all); err != nil {
		return refuse(err, all)
	}
	if err := a.ad.cfg.ZFS.Rename(ctx, from, a.to); err != nil {
		return refuse(err, all)
	}
	return nil
}

// dropStale removes outdated driver properties from the dataset. For example, a dataset from
// `zfs receive` can still list its publications on the sending host. If the mountpoint is
// "none" or "legacy", dropStale resets it to the inherited value.
func (a *adoption) dropStale(ctx context.Context, marks []zfs.Setting) error {
	kept := map[string]bool{volume.PropImport: a.class != nil}
	for _, m := range marks {
		kept[m.Name] = true
	}
	var stale []string
	for _, name := range a.dataset.OwnPropertyNames(volume.PropPrefix) {
		if !kept[name] {
			stale = append(stale, name)
		}
	}
	if a.hasNoMountpoint() {
		// Set canmount=noauto first. Otherwise ZFS mounts the dataset as soon as the mountpoint is
		// reset (zfsprops(7), mountpoint).
		if err := a.ad.cfg.ZFS.Set(ctx, a.request.Dataset, zfs.Setting{Name: "canmount", Value: "noauto"}); err != nil {
			return pool.WrapError(err, "keep %s from being mounted", a.request.Dataset)
		}
		stale = append(stale, "mountpoint")
	}
	for _, name := range stale {
		if err := a.ad.cfg.ZFS.Inherit(ctx, a.request.Dataset, name); err != nil {
			return pool.WrapError(err, "remove %s from %s", name, a.request.Dataset)
		}
	}
	return nil
}

// hasNoMountpoint reports whether the dataset's own mountpoint is "none" or "legacy".
func (a *adoption) hasNoMountpoint() bool {
	own, set := a.dataset.Own("mountpoint")
	return set && !strings.HasPrefix(own, "/")
}

// readBack verifies that the dataset is now a usable volume with the given UUID.
func (a *adoption) readBack(ctx context.Context, uuid string) (*record.Volume, error) {
	d, err := a.ad.cfg.ZFS.Get(ctx, a.to)
	if err != nil {
		return nil, pool.WrapError(err, "read volume %s", a.id)
	}
	r, err := record.ParseUsable(a.id, d)
	if err != nil {
		return nil, err
	}
	if r.UUID != uuid {
		return nil, fault.New(fault.Aborted, "another process changed %s during the adoption: see `tarn volumes`", a.to)
	}
	return r, nil
}

// volumeSettings returns the user properties of the new volume. The first element is the name
// property.
func (a *adoption) volumeSettings(p class.Params, caps []string, uuid string, bytes int64) ([]zfs.Setting, error) {
	if p.Encrypted && !a.encryption.Encrypted {
		a.warn("the original of volume %s had its own key, but this dataset has no wrapped key: send encrypted volumes with `zfs send --raw --props`", a.id)
	}
	p.Encryption = a.encryption
	list, err := record.VolumeSettings(a.name, uuid, p, caps, bytes)
	var kept []zfs.Setting
	if err == nil && a.former != nil {
		kept, err = a.former.Settings(a.name)
	}
	if err == nil && a.class != nil {
		kept, err = a.importSettings(p, bytes)
	}
	if as := a.request.As; as.Claim != "" {
		as.Volume = a.name
		kept = append(slices.DeleteFunc(kept, func(s zfs.Setting) bool { return s.Name == volume.PropOwner }), record.OwnerSettings(as)...)
	}
	a.planned = volume.Volume{ID: a.id.String(), CapacityBytes: bytes, Context: p.WithFilesystemOf(caps).VolumeContext()}
	_, hasStoredID := a.dataset.Own(volume.PropFilesystemID)
	isImportedFilesystem := a.class != nil && p.Kind() == volume.Filesystem
	if hasStoredID || isImportedFilesystem {
		// A copy of the former volume may have stored the ID that ZFS gives this dataset. After an import, that ID
		// would let a leftover mount of the old driver write again.
		kept = append(kept, record.FilesystemIDSetting(volume.NewUUID(), uuid))
	}
	return slices.Concat(list, kept, a.keySettings), err
}

// baseParams returns the parameters of the class or the former volume, or else the defaults.
func (a *adoption) baseParams() (class.Params, error) {
	var p class.Params
	var err error
	switch {
	case a.class != nil:
		p = a.class.Params
	case a.former != nil:
		p = a.former.Params
		p.Protocol = a.request.Protocol
	default:
		p, err = a.ad.rules.Parse(a.request.Protocol, nil)
	}
	p.Pool, p.Thin = a.p.Name, p.Thin && a.dataset.Bytes("refreservation") == 0
	return p, err
}

// changedSettings returns only the settings that differ from the dataset's own values. An inherited
// value would change with the parent. Unchanged settings must be skipped, because ZFS briefly
// removes the zvol's device whenever volmode is set.
func (a *adoption) changedSettings(list []zfs.Setting) []zfs.Setting {
	var rest []zfs.Setting
	for _, set := range list {
		if have, _ := a.dataset.Own(set.Name); have != set.Value {
			rest = append(rest, set)
		}
	}
	return rest
}
