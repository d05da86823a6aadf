package forward

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// These constants are from linux/netfilter/nfnetlink_conntrack.h, and the filter's flags are from
// net/netfilter/nf_internals.h.
const (
	flowGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	flowDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2

	ctaTupleOrig, ctaTupleReply, ctaZone, ctaFilter = 1, 2, 18, 25
	ctaTupleIP, ctaTupleProto                       = 1, 2
	ctaIPv4Src, ctaIPv4Dst, ctaIPv6Src, ctaIPv6Dst  = 1, 2, 3, 4
	ctaProtoNum, ctaProtoDstPort                    = 1, 3
	ctaFilterOrigFlags                              = 1

	filterIPDst, filterProtoNum, filterDstPort = 1 << 1, 1 << 3, 1 << 5
)

// flowHeaderBytes is the size of struct nfgenmsg, which starts each message.
const flowHeaderBytes = 4

// deleteStaleFlows deletes the conntrack entries that forward a rule's local address elsewhere
// than to its server. The NFS client reuses its source port, so even a new connection would match
// such an entry and reach the old host.
func deleteStaleFlows(r rule) error {
	flows, err := listFlows(r.Local)
	if err != nil {
		return err
	}
	destination, source := uint16(ctaIPv4Dst), uint16(ctaIPv4Src)
	if r.Local.Is6() {
		destination, source = ctaIPv6Dst, ctaIPv6Src
	}
	for _, flow := range flows {
		original := attribute(flow, ctaTupleOrig)
		if !bytes.Equal(attribute(original, ctaTupleIP, destination), r.Local.AsSlice()) ||
			bytes.Equal(attribute(flow, ctaTupleReply, ctaTupleIP, source), r.Server.AsSlice()) {
			continue
		}
		// A request without a tuple would delete all entries.
		key := []netlink.Attribute{{Type: netlink.Nested | ctaTupleOrig, Data: original}}
		if zone := attribute(flow, ctaZone); zone != nil {
			key = append(key, netlink.Attribute{Type: ctaZone, Data: zone})
		}
		data, err := netlink.MarshalAttributes(key)
		if err == nil {
			_, err = requestFlows(flowDelete, netlink.Acknowledge, r.Local, data)
		}
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return nil
}

// listFlows returns the attributes of at least the conntrack entries of the NFS connections to an
// address. The kernel filters the entries, because a node can have hundreds of thousands.
//
// Many kernels invert the comparison of IPv6 addresses (ctnetlink_filter_match_tuple), so IPv6
// entries are selected by port. A mount option can choose another port.
func listFlows(to netip.Addr) ([][]byte, error) {
	if to.Is4() {
		return filterFlows(to, filterIPDst, ctaTupleIP, func(e *netlink.AttributeEncoder) { e.Bytes(ctaIPv4Dst, to.AsSlice()) })
	}
	sockets, _ := listSockets(to) // abortSockets reports the error
	ports := []uint16{volume.DefaultNFSPort}
	for _, s := range sockets {
		ports = append(ports, s.destinationPort())
	}
	var all [][]byte
	for _, port := range slices.Compact(slices.Sorted(slices.Values(ports))) {
		flows, err := filterFlows(to, filterProtoNum|filterDstPort, ctaTupleProto, func(e *netlink.AttributeEncoder) {
			e.Uint8(ctaProtoNum, unix.IPPROTO_TCP)
			e.Bytes(ctaProtoDstPort, binary.BigEndian.AppendUint16(nil, port))
		})
		if err != nil {
			return nil, err
		}
		all = append(all, flows...)
	}
	return all, nil
}

// filterFlows returns the entries whose original tuple has the values that encode writes.
func filterFlows(to netip.Addr, flags uint32, part uint16, encode func(*netlink.AttributeEncoder)) ([][]byte, error) {
	e := netlink.NewAttributeEncoder()
	e.Nested(ctaTupleOrig, func(e *netlink.AttributeEncoder) error {
		e.Nested(part, func(e *netlink.AttributeEncoder) error {
			encode(e)
			return nil
		})
		return nil
	})
	e.Nested(ctaFilter, func(e *netlink.AttributeEncoder) error {
		e.Uint32(ctaFilterOrigFlags, flags)
		return nil
	})
	filter, err := e.Encode()
	if err != nil {
		return nil, err
	}
	return requestFlows(flowGet, netlink.Dump, to, filter)
}

// requestFlows sends a request for the IP version of an address, and returns the replies' attributes.
func requestFlows(kind netlink.HeaderType, flags netlink.HeaderFlags, a netip.Addr, attributes []byte) ([][]byte, error) {
	replies, err := request(unix.NETLINK_NETFILTER, kind, flags, append([]byte{family(a), unix.NFNETLINK_V0, 0, 0}, attributes...))
	var flows [][]byte
	for _, r := range replies {
		if len(r.Data) > flowHeaderBytes {
			flows = append(flows, r.Data[flowHeaderBytes:])
		}
	}
	return flows, err
}

// attribute returns the value of the nested attribute at a path of types, or nil.
func attribute(data []byte, path ...uint16) []byte {
	for _, kind := range path {
		d, err := netlink.NewAttributeDecoder(data)
		for data = nil; err == nil && d.Next(); {
			if d.Type() == kind {
				data = d.Bytes()
			}
		}
	}
	return data
}
