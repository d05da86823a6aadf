package isolate

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// link is a network interface. A physical one has no kind.
type link struct {
	index, master uint32
	name, kind    string
	// hasForeignPeer is true if the other end is in another network namespace.
	hasForeignPeer bool
	addresses      []netip.Prefix
}

func (l link) leadsToContainer() bool { return l.hasForeignPeer && slices.Contains(podKinds, l.kind) }

// readLinks returns the interfaces of this node. It needs two requests, whereas package net needs one for each interface.
func readLinks() ([]link, error) {
	addresses := map[uint32][]netip.Prefix{}
	err := eachObject(unix.RTM_GETADDR, unix.SizeofIfAddrmsg, func(index uint32, header []byte, d *netlink.AttributeDecoder) {
		var a netip.Addr
		for d.Next() {
			// If both exist, IFA_ADDRESS is the peer's.
			if d.Type() == unix.IFA_LOCAL || d.Type() == unix.IFA_ADDRESS && !a.IsValid() {
				a, _ = netip.AddrFromSlice(d.Bytes())
			}
		}
		addresses[index] = append(addresses[index], netip.PrefixFrom(a, int(header[1])))
	})
	if err != nil {
		return nil, err
	}
	var links []link
	err = eachObject(unix.RTM_GETLINK, unix.SizeofIfInfomsg, func(index uint32, _ []byte, d *netlink.AttributeDecoder) {
		l := link{index: index, addresses: addresses[index]}
		for d.Next() {
			switch d.Type() {
			case unix.IFLA_IFNAME:
				l.name = d.String()
			case unix.IFLA_MASTER:
				l.master = d.Uint32()
			case unix.IFLA_LINK_NETNSID:
				l.hasForeignPeer = true
			case unix.IFLA_LINKINFO:
				d.Nested(l.decodeKind)
			}
		}
		links = append(links, l)
	})
	return links, err
}

func (l *link) decodeKind(d *netlink.AttributeDecoder) error {
	for d.Next() {
		if d.Type() == unix.IFLA_INFO_KIND {
			l.kind = d.String()
		}
	}
	return nil
}

// eachObject lists addresses or links. Both headers of rtnetlink(7) have the interface's index at offset 4.
func eachObject(kind netlink.HeaderType, headerBytes int, visit func(index uint32, header []byte, d *netlink.AttributeDecoder)) error {
	replies, err := request(unix.NETLINK_ROUTE, kind, netlink.Dump, make([]byte, headerBytes))
	if err != nil {
		return fmt.Errorf("cannot list the network interfaces: %w", err)
	}
	for _, m := range replies {
		d, err := netlink.NewAttributeDecoder(m.Data[headerBytes:])
		if err == nil {
			visit(binary.NativeEndian.Uint32(m.Data[4:]), m.Data, d)
			err = d.Err()
		}
		if err != nil {
			return fmt.Errorf("cannot decode a network interface: %w", err)
		}
	}
	return nil
}
