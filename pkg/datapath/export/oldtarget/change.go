package oldtarget

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

// Detach removes the LUN and the backstore of a device, or what an interrupted call has left of them.
func (k Kernel) Detach(d Disk, device string) error {
	backstore, err := k.backstoreOf(device)
	if err != nil || backstore == "" {
		return err
	}
	mappings, err := k.mappingsOf(d)
	if err := cmp.Or(err, k.checkOnlyServes(d, backstore), k.CheckIdle(d)); err != nil {
		return err
	}
	if err := k.removeAll(append(mappings, d.LUN, backstore)); err != nil {
		return err
	}
	if others, err := k.below(path.Dir(backstore), ""); err != nil || len(others) > 0 {
		return err
	}
	return k.Rmdir(path.Dir(backstore))
}

// checkOnlyServes protects a disk that has been added to the target. With a nameTemplate, democratic-csi
// reuses the target for the next claim of the same name.
func (k Kernel) checkOnlyServes(d Disk, backstore string) error {
	luns, err := k.below(path.Dir(d.group()), "tpgt_", "lun", "lun_")
	for _, lun := range luns {
		links, failure := k.List(lun, configfs.Link, "")
		err = errors.Join(err, failure)
		if len(links) > 0 && links[0].Target != backstore {
			return fault.New(fault.Precondition, "the old target %s now serves another disk", d.Target())
		}
	}
	return err
}

// removeAll removes directories with their links, in the given order.
func (k Kernel) removeAll(dirs []string) error {
	for _, dir := range dirs {
		links, err := k.List(dir, configfs.Link, "")
		for _, link := range links {
			err = errors.Join(err, k.Unlink(dir+"/"+link.Name))
		}
		if err := cmp.Or(err, k.Rmdir(dir)); err != nil {
			return err
		}
	}
	return nil
}

// CheckAttachable fails if the disk's target is gone, or serves another device.
func (k Kernel) CheckAttachable(d Disk, device string) error {
	if exists, err := k.HasTarget(d); err != nil || !exists {
		return cmp.Or(err, fault.New(fault.Precondition, "the old target %s is gone: create it again with targetcli, without a LUN", d.Target()))
	}
	backstore, err := k.backstoreOf(device)
	return cmp.Or(err, k.checkOnlyServes(d, backstore))
}

// Attach is the reverse of Detach. The kernel opens node, which the caller must keep open. device is only the label
// under which targetcli knows the disk.
func (k Kernel) Attach(d Disk, device, node string) error {
	backstore, err := k.backstoreOf(device)
	if err := cmp.Or(err, k.CheckAttachable(d, device)); err != nil {
		return err
	}
	if backstore == "" {
		backstore, err = k.freePlace(d.Backstore)
	}
	d.Backstore = backstore
	if err != nil {
		return err
	}
	if err := k.createBackstore(d, device, node); err != nil {
		return err
	}
	if err := k.link(d.LUN, d.Backstore); err != nil {
		return err
	}
	return k.restoreMappings(d)
}

// restoreMappings lets each new mapping start read-only, because write_protect can be set only after its link exists.
func (k Kernel) restoreMappings(d Disk) error {
	if len(d.Mappings) == 0 {
		return nil
	}
	if err := k.Write(d.group()+protectDefault, "1"); err != nil {
		return err
	}
	for mapping, protect := range d.Mappings {
		if err := k.link(mapping, d.LUN); errors.Is(err, fs.ErrNotExist) {
			continue // the administrator has removed this ACL since
		} else if err := cmp.Or(err, k.Write(mapping+"/write_protect", protect)); err != nil {
			return err
		}
	}
	return k.Write(d.group()+protectDefault, cmp.Or(d.ProtectDefault, "0"))
}

// freePlace returns a path for a backstore, preferably its former one. targetcli expects one backstore in each
// directory iblock_N, and gives a freed number to its next disk.
func (k Kernel) freePlace(place string) (string, error) {
	all, err := k.below(coreDir, "iblock_", "")
	isNeighbour := func(other string) bool { return other != place && path.Dir(other) == path.Dir(place) }
	for number := 0; slices.ContainsFunc(all, isNeighbour); number++ {
		place = fmt.Sprintf("%s/iblock_%d/%s", coreDir, number, path.Base(place))
	}
	return place, err
}

func (k Kernel) createBackstore(d Disk, device, node string) error {
	if err := cmp.Or(k.MkdirShared(path.Dir(d.Backstore)), k.MkdirShared(d.Backstore)); err != nil {
		return err
	}
	source, sourceErr := k.Read(d.Backstore + "/udev_path")
	enabled, err := k.Read(d.Backstore + "/enable")
	isBlank := source == "" && enabled != "1"
	hasOtherDevice := source != device && !isBlank
	if err := errors.Join(sourceErr, err); err != nil || hasOtherDevice {
		return cmp.Or(err, fault.New(fault.Precondition, "the old backstore %s now has another device", path.Base(d.Backstore)))
	}
	for _, s := range [][2]string{{"control", "udev_path=" + node}, {"udev_path", device}, {"wwn/vpd_unit_serial", d.Serial}, {"enable", "1"}} {
		if enabled == "1" || s[1] == "" {
			continue
		}
		if err := k.Write(d.Backstore+"/"+s[0], s[1]); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.Attributes)) {
		file := d.Backstore + "/attrib/" + name
		value, err := k.Read(file)
		if err == nil && value != "" && value != d.Attributes[name] { // a newer kernel can lack the attribute
			err = k.Write(file, d.Attributes[name])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// link creates a directory with a link to destination, unless both exist.
func (k Kernel) link(dir, destination string) error {
	if err := k.MkdirShared(dir); err != nil {
		return err
	}
	if found, err := k.linking([]string{dir}, destination); err != nil || len(found) > 0 {
		return err
	}
	return k.Symlink(destination, dir+"/disk")
}

// RemoveTarget removes the target of a detached disk. It returns fault.Precondition if the target serves any disk.
func (k Kernel) RemoveTarget(d Disk) error {
	if err := k.checkOnlyServes(d, ""); err != nil {
		return err
	}
	// The kernel dictates this order.
	for _, levels := range [][]string{{"tpgt_", "acls", "", "lun_"}, {"tpgt_", "acls", ""}, {"tpgt_", "lun", "lun_"}, {"tpgt_", "np", ""}, {"tpgt_"}, {}} {
		dirs, err := k.below(path.Dir(d.group()), levels...)
		if err := cmp.Or(err, k.removeAll(dirs)); err != nil {
			return err
		}
	}
	return nil
}
