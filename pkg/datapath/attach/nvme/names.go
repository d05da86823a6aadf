package nvme

import (
	"crypto/sha256"
	"net/netip"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Names derives the NVMe names that one node of a driver instance uses.
type Names struct {
	Scheme volume.NQNScheme
	// Node is the name in the node ID.
	Node string
}

// Target returns the target of a publication, without portals.
func (n Names) Target(uuid string, id volume.PublicationID) attach.Target {
	s := n.Scheme.Subsystem(uuid, n.Node, id)
	return attach.Target{NQN: s.NQN, Serial: uuid, Initiator: s.Host(), Publication: id}
}

// Parse returns the target in a publish context. It returns fault.Precondition if the context is for another node.
func (n Names) Parse(publishContext map[string]string) (attach.Target, volume.CHAPMode, error) {
	c, err := volume.ParsePublishContext(publishContext)
	if err != nil {
		return attach.Target{}, "", err
	}
	t := n.Target(c.Serial, c.Publication)
	if c.Initiator != t.Initiator || c.NQN != t.NQN {
		return attach.Target{}, "", fault.New(fault.Precondition,
			"subsystem %s allows %s, but this node's name is %s: set the same --instance and IQN prefix on the controller and on the node",
			c.NQN, c.Initiator, t.Initiator)
	}
	t.Portals, t.Multipath, t.ReadOnly = c.Portals, c.Multipath, c.ReadOnly
	_, err = parsePortals(t.Portals)
	return t, c.CHAP, err
}

// Parse implements attach.Attacher.
func (a *Attacher) Parse(publishContext map[string]string) (attach.Target, volume.CHAPMode, error) {
	return a.cfg.Names.Parse(publishContext)
}

func parsePortals(list []string) (portals []netip.AddrPort, err error) {
	for _, text := range list {
		portal, err := netip.ParseAddrPort(text)
		if err != nil || portal.Addr().Zone() != "" {
			return nil, fault.New(fault.Invalid, "NVMe portal %q must have the form IPV4:PORT or [IPV6]:PORT", volume.Printable(text))
		}
		portals = append(portals, portal)
	}
	return portals, nil
}

// hostID derives a UUID of version 8 (RFC 9562). The kernel requires one ID for each name (nvmf_host_add).
func hostID(hostNQN string) [16]byte {
	sum := sha256.Sum256([]byte(hostNQN))
	sum[6], sum[8] = sum[6]&0x0f|0x80, sum[8]&0x3f|0x80
	return [16]byte(sum[:16])
}
