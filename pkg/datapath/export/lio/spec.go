package lio

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The kernel's length limits for attribute values.
const (
	maxUDEVPath = 511 // SE_UDEV_PATH_LEN is 512, include/target/target_core_base.h
	maxCHAP     = 255 // MAX_USER_LEN, MAX_PASS_LEN are 256, iscsi_target_auth.h
)

// targetSpec is the desired LIO configuration of a volume.
type targetSpec struct {
	targetPaths
	source    string
	sizeBytes int64
	device    zvol.Device
	portals   []netip.AddrPort
	acls      []aclState
	// authentication is the desired value of the portal group's "authentication" attribute. It
	// is "1" if any node uses CHAP. With that value, the kernel rejects nodes without
	// credentials.
	authentication string
}

// newSpec converts v to a targetSpec. It returns fault.Invalid if v cannot be exported.
func (e *Exporter) newSpec(v export.Volume) (targetSpec, error) {
	spec := targetSpec{source: v.Source, sizeBytes: v.SizeBytes, authentication: "0"}
	if !volume.ValidUUID(v.UUID) {
		return spec, fault.New(fault.Invalid, "%q is not a valid volume UUID", volume.Printable(v.UUID))
	}
	spec.targetPaths = e.pathsFor(v.UUID)
	if len(spec.iqn) > volume.MaxIQN {
		return spec, fault.New(fault.Invalid, "target name %s has more than %d bytes", spec.iqn, volume.MaxIQN)
	}
	// The device path must not contain a comma. The path is written to the backstore's "control"
	// attribute, where commas separate options.
	if !strings.HasPrefix(v.Source, "/dev/") || path.Clean(v.Source) != v.Source ||
		len(v.Source) > maxUDEVPath || strings.ContainsFunc(v.Source, func(r rune) bool { return r == ',' || r < ' ' }) {
		return spec, fault.New(fault.Invalid, "%q is not a valid block device path for an export", volume.Printable(v.Source))
	}
	if v.SizeBytes <= 0 {
		return spec, fault.New(fault.Invalid, "a device of %d bytes cannot be exported", v.SizeBytes)
	}
	if err := spec.setPortals(v.Portals); err != nil {
		return spec, err
	}
	for _, g := range v.SortedGrants() {
		if err := spec.addGrant(g, e.naming.Initiator(g.Node, g.Publication)); err != nil {
			return spec, err
		}
	}
	return spec, nil
}

func (spec *targetSpec) setPortals(portals []netip.AddrPort) error {
	if len(portals) == 0 {
		return fault.New(fault.Invalid, "no portal is configured")
	}
	for _, p := range portals {
		if !p.IsValid() || p.Port() == 0 || p.Addr().Zone() != "" {
			return fault.New(fault.Invalid, "portal %s is not an address and a port", p)
		}
		spec.portals = append(spec.portals, netip.AddrPortFrom(p.Addr().Unmap(), p.Port()))
	}
	slices.SortFunc(spec.portals, netip.AddrPort.Compare)
	spec.portals = slices.Compact(spec.portals)
	return nil
}

func (spec *targetSpec) addGrant(g export.Grant, initiator string) error {
	initiator = strings.ToLower(initiator) // The kernel compares names case-sensitively.
	if g.Node == "" || !volume.SafeISCSIName(initiator) {
		return fault.New(fault.Invalid, "node %s has no usable initiator name: %q", volume.Printable(g.Node), volume.Printable(initiator))
	}
	if slices.ContainsFunc(spec.acls, func(a aclState) bool { return a.initiator == initiator }) {
		return fault.New(fault.Invalid, "initiator name %s is used by two nodes", initiator)
	}
	a := aclState{initiator: initiator, target: spec.lun, protect: "0", authentication: inherited}
	if g.ReadOnly {
		a.protect = "1"
	}
	if g.CHAP != nil {
		if err := checkCHAP(*g.CHAP); err != nil {
			return err
		}
		spec.authentication = "1"
		a.chap = *g.CHAP
	}
	spec.acls = append(spec.acls, a)
	return nil
}

// checkCHAP rejects credentials that the kernel cannot use. Errors do not contain the
// credentials.
func checkCHAP(c chap.Credentials) error {
	if c.User == "" || c.Password == "" || (c.MutualUser == "") != (c.MutualPassword == "") {
		return fault.New(fault.Invalid, "CHAP credentials need both a user and a password")
	}
	for _, v := range []string{c.User, c.Password, c.MutualUser, c.MutualPassword} {
		if len(v) > maxCHAP || strings.ContainsFunc(v, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			return fault.New(fault.Invalid, "CHAP user and password must have at most %d bytes and no control characters", maxCHAP)
		}
		// The kernel treats a value that begins with "NULL" as unset (DEF_NACL_AUTH_STR in
		// drivers/target/iscsi/iscsi_target_configfs.c).
		if strings.HasPrefix(v, "NULL") {
			return fault.New(fault.Invalid, "CHAP user and password must not begin with NULL: the kernel treats such values as unset")
		}
	}
	return nil
}
