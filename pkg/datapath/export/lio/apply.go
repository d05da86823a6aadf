package lio

import (
	"errors"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
)

// apply changes the target to match the spec. It removes outdated ACLs before it adds new
// ones. If the target fails the isSecure check, apply disables the target during the repair.
func (t tree) apply(spec targetSpec) error {
	if restored, err := t.findRestoredBackstore(spec.targetPaths); err != nil {
		return err
	} else if restored != "" {
		t.log.WithField("target", spec.iqn).WithField("backstore", restored).Warn("another tool restored this iSCSI target from a saved configuration; recreating the target")
		if err := t.remove(spec.targetPaths); err != nil {
			return err
		}
	}
	s, err := t.state(spec.targetPaths)
	if err != nil {
		return err
	}
	if err := s.checkConflict(spec); err != nil {
		return err
	}
	if s.enabled && !s.isSecure(spec) {
		t.log.WithField("target", spec.iqn).Warn("target is misconfigured; disabling it during the repair")
		if err := t.Write(path.Join(spec.tpg, "enable"), "0"); err != nil {
			return err
		}
		s.enabled = false
	}
	return t.change(spec, s)
}

// change runs the steps that lead from the state s to the spec.
func (t tree) change(spec targetSpec, s state) error {
	for _, step := range []func(targetSpec, state) error{
		t.removeACLs,
		t.removeLUNs,
		t.ensureBackstore,
		t.ensureGroup,
		t.setBursts,
		t.ensureLUN,
		t.addPortals,
		t.setAuthentication,
		t.addACLs,
		t.removePortals,
		t.enable,
	} {
		if err := step(spec, s); err != nil {
			return err
		}
	}
	return nil
}

// checkConflict returns fault.Precondition if the volume's target has unexpected portal
// groups or exports the wrong device. A misconfigured backstore is only a conflict if a LUN
// links to it. Otherwise, ensureBackstore can safely recreate the backstore.
func (s state) checkConflict(spec targetSpec) error {
	const remedy = "remove the target, or unpublish the volume from every node first"
	if len(s.otherGroups) > 0 {
		return fault.New(fault.Precondition, "target %s has unexpected portal groups (%s): %s", spec.iqn, strings.Join(s.otherGroups, ", "), remedy)
	}
	for _, l := range s.luns {
		if l.target != "" && l.target != spec.backstore {
			return fault.New(fault.Precondition, "target %s maps a backstore that does not belong to this volume: %s", spec.iqn, remedy)
		}
		if l.target != "" && !s.backstore.matches(spec) {
			return fault.New(fault.Precondition, "target %s maps device %d:%d with serial %q, but the volume is device %d:%d with serial %q: %s",
				spec.iqn, s.backstore.major, s.backstore.minor, s.backstore.serial, spec.device.Major, spec.device.Minor, spec.uuid, remedy)
		}
	}
	return nil
}

// isSecure reports whether the target exports the volume's backstore, enforces ACLs and
// checks any configured CHAP credentials. An enabled target that fails this check was
// modified outside Tarn, so the caller must drop the target's sessions.
func (s state) isSecure(spec targetSpec) bool {
	if s.lun() != spec.backstore || s.attrib["generate_node_acls"] != "0" {
		return false
	}
	return s.attrib["authentication"] == "1" ||
		!slices.ContainsFunc(s.acls, func(a aclState) bool { return a.chap != chap.Credentials{} })
}

// ensureBackstore creates the backstore, or finishes a partly configured one. The kernel
// dictates the order. The device path must be set before the backstore is enabled. The
// serial number must be set before a LUN links to the backstore.
func (t tree) ensureBackstore(spec targetSpec, s state) error {
	b := s.backstore
	if b.enabled && !b.matches(spec) {
		// The backstore has the wrong device or serial number, so recreate it. This is safe, because
		// checkConflict has verified that the target does not use the backstore.
		if err := t.removeBackstore(spec.targetPaths); err != nil {
			return err
		}
		b = backstoreState{}
	}
	if !b.exists {
		if err := t.MkdirShared(spec.hba); err != nil {
			return wrapModuleError(err)
		}
		if err := t.Mkdir(spec.backstore); err != nil {
			return err
		}
	}
	if !b.enabled {
		if err := t.configureBackstore(spec); err != nil {
			return err
		}
	} else if b.udevPath != spec.source {
		// The device is unchanged, but the zvol was renamed. Record the new path.
		if err := t.Write(path.Join(spec.backstore, "udev_path"), spec.source); err != nil {
			return err
		}
	}
	if b.emulateTPU == "1" {
		return nil
	}
	return t.Write(path.Join(spec.backstore, "attrib/emulate_tpu"), "1")
}

// configureBackstore gives the kernel the path of the open device. The attribute udev_path is only a label.
func (t tree) configureBackstore(spec targetSpec) error {
	for _, a := range []struct{ file, value string }{
		{"control", "udev_path=" + spec.device.Path},
		{"udev_path", spec.source},
		{"wwn/vpd_unit_serial", spec.uuid},
	} {
		if err := t.Write(path.Join(spec.backstore, a.file), a.value); err != nil {
			return err
		}
	}
	err := t.Write(path.Join(spec.backstore, "enable"), "1")
	switch transient := zvol.RetryIfTransient(spec.source, err); {
	case errors.Is(err, syscall.EBUSY):
		return fault.New(fault.Precondition, "%s is in use on this host, for example by a mount or another target: release the device first (%w)", spec.source, err)
	case transient != nil:
		return transient
	}
	return err
}

func (t tree) ensureGroup(spec targetSpec, s state) error {
	if !s.exists {
		if err := t.Mkdir(spec.target); err != nil {
			return wrapModuleError(err)
		}
	}
	if !s.group {
		if err := t.Mkdir(spec.tpg); err != nil {
			return err
		}
	}
	for _, a := range groupAttributes {
		if s.attrib[a.name] == a.value {
			continue
		}
		if err := t.Write(path.Join(spec.tpg, "attrib", a.name), a.value); err != nil {
			return err
		}
	}
	return nil
}

// bursts lets a write of 256 KiB take one round trip, and a write of 1 MiB two. With LIO's defaults
// they take two and five (RFC 7143, sections 13.13 and 13.14). A login agrees on the lower value of
// both sides, so a lower value in the node's iscsid.conf wins.
var bursts = []struct{ name, value string }{
	{"MaxBurstLength", "1048576"},
	{"FirstBurstLength", "262144"},
}

// setBursts skips an enabled target, whose sessions cannot change their parameters.
func (t tree) setBursts(spec targetSpec, s state) error {
	if s.enabled {
		return nil
	}
	for _, p := range bursts {
		if err := t.Write(path.Join(spec.tpg, "param", p.name), p.value); err != nil {
			return err
		}
	}
	return nil
}

func (t tree) ensureLUN(spec targetSpec, s state) error {
	if s.lun() == spec.backstore {
		return nil
	}
	if !slices.ContainsFunc(s.luns, func(l lunState) bool { return l.name == lunDir }) {
		if err := t.Mkdir(spec.lun); err != nil {
			return err
		}
	}
	return t.Symlink(spec.backstore, spec.lunLink)
}

func (t tree) addPortals(spec targetSpec, s state) error {
	have := s.addresses()
	for _, p := range spec.portals {
		if slices.Contains(have, p) {
			continue
		}
		err := t.Mkdir(path.Join(spec.tpg, "np", p.String()))
		if errors.Is(err, syscall.EINVAL) {
			// EINVAL does not mean an invalid address here. The kernel returns it whenever it cannot
			// listen on the portal.
			return fault.New(fault.Unavailable, "cannot listen on portal %s: %w: check whether the port is already in use on this address or on the wildcard address, as with the default portal of targetcli, or set another iscsiPort", p, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t tree) removePortals(spec targetSpec, s state) error {
	for _, p := range s.portals {
		if slices.Contains(spec.portals, p.portal) {
			continue
		}
		if err := t.Rmdir(path.Join(spec.tpg, "np", p.name)); err != nil {
			return err
		}
	}
	return nil
}

// setAuthentication sets whether the portal group requires CHAP. It must run after
// removeACLs and before addACLs. In any other order, an ACL with credentials could exist
// while CHAP is turned off.
func (t tree) setAuthentication(spec targetSpec, s state) error {
	if s.attrib["authentication"] == spec.authentication {
		return nil
	}
	return t.Write(path.Join(spec.tpg, "attrib/authentication"), spec.authentication)
}

func (t tree) enable(spec targetSpec, s state) error {
	if s.enabled {
		return nil
	}
	return t.Write(path.Join(spec.tpg, "enable"), "1")
}

// wrapModuleError returns fault.Unavailable if err indicates that a kernel module of LIO is
// not loaded. Other errors are returned unchanged.
func wrapModuleError(err error) error {
	if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.ENODEV) {
		return fault.New(fault.Unavailable, "the kernel's iSCSI target is not ready (it needs the modules %s): %w: if they are missing, %s",
			strings.Join(modules, ", "), err, distro.OfHost().Module("iscsi_target_mod"))
	}
	return err
}
