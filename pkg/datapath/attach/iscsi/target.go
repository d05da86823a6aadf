package iscsi

import (
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// portal is a network address of a target.
type portal struct {
	host string // without brackets
	port int
}

// String formats the portal for iscsiadm.
func (p portal) String() string {
	if strings.Contains(p.host, ":") {
		return "[" + p.host + "]:" + strconv.Itoa(p.port)
	}
	return p.host + ":" + strconv.Itoa(p.port)
}

// parsePortal reads HOST, HOST:PORT, [IPV6]:PORT, [IPV6] and IPV6.
func parsePortal(s string) (portal, error) {
	host, port, ok := volume.SplitPortal(s)
	if !ok {
		return portal{}, fault.New(fault.Invalid, "portal %q must have the form HOST, HOST:PORT, [IPV6]:PORT or IPV6", volume.Printable(s))
	}
	return portal{host: host, port: port}, nil
}

// checkName returns an error unless name is a valid lower-case iSCSI name.
func checkName(what, name string) error {
	if !volume.ValidISCSIName(name) {
		return fault.New(fault.Invalid, "%s %q is not a valid lower-case iSCSI name", what, volume.Printable(name))
	}
	return nil
}

// checkTarget validates t for Attach and returns its portals in order.
func checkTarget(t attach.Target) ([]portal, error) {
	if err := checkName("target", t.IQN); err != nil {
		return nil, err
	}
	if err := checkName("initiator", t.Initiator); err != nil {
		return nil, err
	}
	// Reject LUN 0. If nothing is mapped at LUN 0, the kernel's iSCSI target (LIO) answers reads
	// with zeros instead of an error. A missing disk would therefore look blank.
	if t.LUN < 1 || t.LUN > volume.MaxLUN {
		return nil, fault.New(fault.Invalid, "LUN %d of target %s is not between 1 and %d", t.LUN, t.IQN, volume.MaxLUN)
	}
	if t.Serial == "" {
		return nil, fault.New(fault.Invalid, "the serial of target %s is missing, so its disk cannot be verified", t.IQN)
	}
	if len(t.Portals) == 0 {
		return nil, fault.New(fault.Invalid, "target %s has no portal", t.IQN)
	}
	portals := make([]portal, len(t.Portals))
	for i, s := range t.Portals {
		p, err := parsePortal(s)
		if err != nil {
			return nil, err
		}
		portals[i] = p
	}
	return portals, nil
}
