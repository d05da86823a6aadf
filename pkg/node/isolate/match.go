package isolate

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// rule is an nftables rule, or a part of one.
type rule []expr.Any

func all(parts ...rule) rule { return slices.Concat(parts...) }

const (
	equal, unequal = expr.CmpOpEq, expr.CmpOpNeq

	sourceNAT, destinationNAT = 1 << 4, 1 << 5 // IPS_SRC_NAT, IPS_DST_NAT
	metaInputKind             = 26             // NFT_META_IIFKIND
)

var (
	accept = rule{&expr.Verdict{Kind: expr.VerdictAccept}}
	drop   = rule{&expr.Verdict{Kind: expr.VerdictDrop}}

	isTCP       = meta(expr.MetaKeyL4PROTO, unix.IPPROTO_TCP)
	isUDP       = meta(expr.MetaKeyL4PROTO, unix.IPPROTO_UDP)
	isUntracked = hasBits(expr.CtKeySTATE, expr.CtStateBitUNTRACKED|expr.CtStateBitINVALID)
	// isOriginal fails for a client's packets if the tracking of its connection began with a reply.
	isOriginal = rule{conntrack(expr.CtKeyDIRECTION), compare(equal, 0)}
)

func goTo(chain string) rule { return rule{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}} }

func fromIndex(index uint32) rule {
	return meta(expr.MetaKeyIIF, binary.NativeEndian.AppendUint32(nil, index)...)
}

func fromLink(name string) rule { return meta(expr.MetaKeyIIFNAME, padded(name)...) }

func fromKind(kind string) rule { return meta(metaInputKind, padded(kind)...) }

func hasStatus(bit uint32) rule { return hasBits(expr.CtKeySTATUS, bit) }

func toPort(op expr.CmpOp, port uint16) rule {
	return rule{&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}, comparePort(op, port)}
}

// wasNotToPort names the protocol, because nft could otherwise not load its own listing of the rule.
func wasNotToPort(port uint16) rule {
	return all(isOriginal, isTCP, rule{conntrack(expr.CtKeyPROTODST), comparePort(unequal, port)})
}

func fromNetwork(p netip.Prefix) rule { return inNetwork(headerAddress(p, 12, 8), equal, p) }

func toNetwork(p netip.Prefix) rule { return inNetwork(headerAddress(p, 16, 24), equal, p) }

func wasFromNetwork(p netip.Prefix) rule { return inNetwork(conntrack(expr.CtKeySRC), equal, p) }

func wasNotToNetwork(p netip.Prefix) rule {
	return all(isOriginal, inNetwork(conntrack(expr.CtKeyDST), unequal, p))
}

func headerAddress(p netip.Prefix, offset, offset6 uint32) expr.Any {
	if p.Addr().Is6() {
		offset = offset6
	}
	return &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: uint32(p.Addr().BitLen() / 8)}
}

func inNetwork(load expr.Any, op expr.CmpOp, p netip.Prefix) rule {
	family := byte(unix.NFPROTO_IPV4)
	if p.Addr().Is6() {
		family = unix.NFPROTO_IPV6
	}
	return append(meta(expr.MetaKeyNFPROTO, family), load, mask(net.CIDRMask(p.Bits(), p.Addr().BitLen())), compare(op, p.Addr().AsSlice()...))
}

func meta(key expr.MetaKey, value ...byte) rule {
	return rule{&expr.Meta{Key: key, Register: 1}, compare(equal, value...)}
}

func hasBits(key expr.CtKey, bits uint32) rule {
	return rule{conntrack(key), mask(binary.NativeEndian.AppendUint32(nil, bits)), compare(unequal, 0, 0, 0, 0)}
}

// conntrack loads a value of the connection. Addresses and ports are those of its first packet.
// The library sends that direction as a u32, and the kernel warns because NFTA_CT_DIRECTION is a u8.
func conntrack(key expr.CtKey) expr.Any { return &expr.Ct{Key: key, Register: 1} }

func mask(bits []byte) expr.Any {
	return &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: uint32(len(bits)), Mask: bits, Xor: make([]byte, len(bits))}
}

func compare(op expr.CmpOp, value ...byte) expr.Any {
	return &expr.Cmp{Op: op, Register: 1, Data: value}
}

func comparePort(op expr.CmpOp, port uint16) expr.Any { return compare(op, byte(port>>8), byte(port)) }

func padded(name string) []byte {
	return append([]byte(name), make([]byte, unix.IFNAMSIZ-len(name))...)
}
