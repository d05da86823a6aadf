// Package oldtarget takes a zvol out of an iSCSI target that targetcli has created, and puts it back.
//
// The target itself stays until an import is finished. It keeps its portals, access rules and CHAP passwords, so Tarn
// needs to store none of them for an undo.
package oldtarget

import (
	"cmp"
	"errors"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	fabricDir = "target/iscsi"
	coreDir   = "target/core"
	// protectDefault is the attribute of a portal group from which a new mapping takes its write_protect.
	protectDefault = "/attrib/prod_mode_write_protect"
)

// Disk describes how a target serves a zvol. It is stored on the zvol.
type Disk struct {
	// Backstore and LUN are paths in configfs. The number in the path of a backstore can change with each boot.
	Backstore string `json:"backstore"`
	LUN       string `json:"lun"`
	Serial    string `json:"serial"`
	// Attributes has the settings of the backstore.
	Attributes map[string]string `json:"attributes"`
	// Mappings has the value of write_protect for each path at which an ACL maps the LUN.
	Mappings       map[string]string `json:"mappings,omitempty"`
	ProtectDefault string            `json:"protectDefault,omitempty"`
}

func (d Disk) group() string { return path.Dir(path.Dir(d.LUN)) }

// Target returns the name of the target.
func (d Disk) Target() string { return path.Base(path.Dir(d.group())) }

// Kernel is the kernel's SCSI target. The caller of a method that changes it must hold the configfs.Lock.
type Kernel struct{ configfs.Tree }

// below returns the directories that lie below dir, with one prefix for each level.
func (k Kernel) below(dir string, prefixes ...string) (found []string, _ error) {
	if len(prefixes) == 0 {
		return []string{dir}, nil
	}
	entries, err := k.List(dir, configfs.Directory, prefixes[0])
	for _, e := range entries {
		deeper, failure := k.below(path.Join(dir, e.Name), prefixes[1:]...)
		found, err = append(found, deeper...), errors.Join(err, failure)
	}
	return found, err
}

// linking returns those of dirs that have a link to destination.
func (k Kernel) linking(dirs []string, destination string) (found []string, _ error) {
	for _, dir := range dirs {
		links, err := k.List(dir, configfs.Link, "")
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(links, func(e configfs.Entry) bool { return e.Target == destination }) {
			found = append(found, dir)
		}
	}
	return found, nil
}

// backstoreOf returns "" if the device has no backstore.
func (k Kernel) backstoreOf(device string) (string, error) {
	all, err := k.below(coreDir, "iblock_", "")
	for _, backstore := range all {
		if source, err := k.Read(backstore + "/udev_path"); err != nil || source == device {
			return backstore, err
		}
	}
	return "", err
}

// Serves reports whether a device has a backstore.
func (k Kernel) Serves(device string) (bool, error) {
	backstore, err := k.backstoreOf(device)
	return backstore != "", err
}

// HasTarget reports whether the disk's target exists.
func (k Kernel) HasTarget(d Disk) (bool, error) {
	_, exists, err := k.Entries(d.group(), configfs.Directory, "")
	return exists, err
}

// EmptyTargets returns the names of the targets that have a portal group without a LUN.
func (k Kernel) EmptyTargets() (names []string, _ error) {
	groups, err := k.below(fabricDir, "", "tpgt_")
	for _, group := range groups {
		luns, failure := k.below(group, "lun", "lun_")
		if err = errors.Join(err, failure); len(luns) == 0 {
			names = append(names, path.Base(path.Dir(group)))
		}
	}
	return names, err
}

// DevicesOf returns the devices that a target serves, or the name of a backstore that has no device. iSCSI names ignore case.
func (k Kernel) DevicesOf(target string) (devices []string, _ error) {
	luns, err := k.below(fabricDir, "", "tpgt_", "lun", "lun_")
	for _, lun := range luns {
		if !strings.EqualFold(Disk{LUN: lun}.Target(), target) {
			continue
		}
		links, listErr := k.List(lun, configfs.Link, "")
		err = errors.Join(err, listErr)
		for _, link := range links {
			device, readErr := k.Read(link.Target + "/udev_path")
			devices, err = append(devices, cmp.Or(device, path.Base(link.Target))), errors.Join(err, readErr)
		}
	}
	return devices, err
}

// Find returns nil if the device has no backstore. It refuses a target that serves anything else too.
func (k Kernel) Find(device string) (*Disk, error) {
	backstore, err := k.backstoreOf(device)
	if err != nil || backstore == "" {
		return nil, err
	}
	all, listErr := k.below(fabricDir, "", "tpgt_", "lun", "lun_")
	luns, err := k.linking(all, backstore)
	if err := errors.Join(listErr, err); err != nil {
		return nil, err
	}
	if len(luns) != 1 {
		return nil, fault.New(fault.Precondition, "the backstore %s is in %d iSCSI targets instead of one: remove it with targetcli", path.Base(backstore), len(luns))
	}
	d := &Disk{Backstore: backstore, LUN: luns[0], Attributes: map[string]string{}, Mappings: map[string]string{}}
	if slices.ContainsFunc(all, func(lun string) bool { return lun != d.LUN && (Disk{LUN: lun}).Target() == d.Target() }) {
		return nil, fault.New(fault.Precondition, "the target %s also serves other disks: remove the backstore %s with targetcli", d.Target(), path.Base(backstore))
	}
	return d, errors.Join(k.readBackstore(d), k.readMappings(d))
}

func (k Kernel) readBackstore(d *Disk) (err error) {
	if d.Serial, err = k.Read(d.Backstore + "/wwn/vpd_unit_serial"); err != nil {
		return err
	}
	d.Serial = strings.TrimPrefix(d.Serial, "T10 VPD Unit Serial Number: ")
	attributes, err := k.List(d.Backstore+"/attrib", configfs.Attribute, "")
	for _, a := range attributes {
		if !strings.HasPrefix(a.Name, "hw_") && a.Name != "pi_prot_format" { // these are facts of the device, and a command
			value, failure := k.Read(d.Backstore + "/attrib/" + a.Name)
			d.Attributes[a.Name], err = value, errors.Join(err, failure)
		}
	}
	return err
}

func (k Kernel) mappingsOf(d Disk) ([]string, error) { return k.below(d.group(), "acls", "", "lun_") }

func (k Kernel) readMappings(d *Disk) (err error) {
	if d.ProtectDefault, err = k.Read(d.group() + protectDefault); err != nil {
		return err
	}
	mappings, err := k.mappingsOf(*d)
	for _, m := range mappings {
		value, failure := k.Read(m + "/write_protect")
		d.Mappings[m], err = value, errors.Join(err, failure)
	}
	return err
}

// CheckIdle fails while an initiator is logged in to the disk's target.
func (k Kernel) CheckIdle(d Disk) error {
	dynamic, readErr := k.Read(d.group() + "/dynamic_sessions")
	initiators := strings.Fields(strings.ReplaceAll(dynamic, "\x00", " "))
	acls, err := k.below(d.group(), "acls", "")
	for _, acl := range acls {
		info, failure := k.Read(acl + "/info")
		if err = errors.Join(err, failure); strings.HasPrefix(info, "InitiatorName: ") {
			initiators = append(initiators, path.Base(acl))
		}
	}
	if len(initiators) > 0 {
		return fault.New(fault.Precondition, "%s is still logged in to the old target: wait until that node has released the disk", volume.ShortList(initiators))
	}
	return errors.Join(readErr, err)
}

// CheckPortals fails if a target listens on all addresses at the port of one of Tarn's portals.
func (k Kernel) CheckPortals(wanted []netip.AddrPort) error {
	all, err := k.below(fabricDir, "", "tpgt_", "np", "")
	for _, dir := range all {
		taken, _ := netip.ParseAddrPort(path.Base(dir)) // the zero value conflicts with nothing
		for _, own := range wanted {
			if taken.Addr().IsUnspecified() && taken.Port() == own.Port() && (own.Addr().Is4() || taken.Addr().Is6()) {
				return fault.New(fault.Precondition, "the old driver listens on %s, so Tarn cannot use that port: give Tarn's pool another iscsiPort, such as %d", taken, own.Port()+1)
			}
		}
	}
	return err
}
