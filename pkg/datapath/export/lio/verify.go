package lio

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// defects describes the missing or wrong parts of a target. It does not check whether the
// right nodes have access. The descriptions contain no secrets.
func (s state) defects(n targetPaths) []string {
	var list []string
	add := func(bad bool, format string, args ...any) {
		if bad {
			list = append(list, fmt.Sprintf(format, args...))
		}
	}
	b := s.backstore
	add(!b.exists, "the backstore is missing")
	add(b.exists && !b.enabled, "the backstore is not enabled")
	add(b.exists && b.serial != n.uuid, "the serial does not match the volume")
	add(b.exists && b.emulateTPU != "1", "discard is off")
	add(len(s.otherGroups) > 0, "there are other portal groups")
	if !s.group {
		return append(list, "the portal group is missing")
	}
	for _, a := range groupAttributes {
		add(s.attrib[a.name] != a.value, "%s is %q", a.name, s.attrib[a.name])
	}
	add(s.lun() != n.backstore, "LUN %d does not map the backstore", volume.LUN)
	add(len(s.luns) > 1, "there are other LUNs")
	add(len(s.portals) == 0, "there is no portal")
	add(len(s.acls) == 0, "there is no ACL")
	for _, a := range s.acls {
		add(a.target != n.lun || a.protect == "" || a.extra != "", "the ACL of %s is not complete", a.initiator)
	}
	add(!s.enabled, "the target is not enabled")
	return list
}

// verify returns an error if the target in the kernel differs from the spec.
func (t tree) verify(spec targetSpec) error {
	s, err := t.state(spec.targetPaths)
	if list := s.differences(spec); err == nil && len(list) > 0 {
		err = fault.New(fault.Unavailable, "target %s was modified concurrently (%s): retry", spec.iqn, strings.Join(list, ", "))
	}
	return err
}

// differences describes how the target in the kernel differs from the spec.
func (s state) differences(spec targetSpec) []string {
	list := s.defects(spec.targetPaths)
	if !s.backstore.matches(spec) {
		list = append(list, "the backstore does not use the volume's device")
	}
	if s.backstore.udevPath != spec.source {
		list = append(list, "the backstore has a different device path")
	}
	if s.attrib["authentication"] != spec.authentication {
		list = append(list, "the authentication attribute is not "+spec.authentication)
	}
	if !slices.Equal(s.addresses(), spec.portals) {
		list = append(list, "the portals differ")
	}
	found := slices.SortedFunc(slices.Values(s.acls), aclState.compare)
	if !slices.Equal(found, slices.SortedFunc(slices.Values(spec.acls), aclState.compare)) {
		list = append(list, "the ACLs differ")
	}
	return list
}

func (a aclState) compare(b aclState) int { return strings.Compare(a.initiator, b.initiator) }

// addresses returns the portals in order.
func (s state) addresses() []netip.AddrPort {
	list := make([]netip.AddrPort, 0, len(s.portals))
	for _, p := range s.portals {
		list = append(list, p.portal)
	}
	slices.SortFunc(list, netip.AddrPort.Compare)
	return list
}
