package gate

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const (
	tableOwner = 2 // NFT_TABLE_F_OWNER

	tcpPortAt, tcpFlagsAt                = 2, 13
	tcpSYN, tcpACK                       = 0x02, 0x10
	ipv4DestinationAt, ipv6DestinationAt = 16, 24
)

func exists(t *nftables.Table) (bool, error) {
	_, err := new(nftables.Conn).ListTableOfFamily(t.Name, t.Family)
	if err == nil || errors.Is(err, unix.ENOENT) {
		return err == nil, nil
	}
	return false, fmt.Errorf("cannot read nftables: %w", err)
}

// commitRule fills a table. A rejection is final, even if another table accepts the packet.
func commitRule(conn *nftables.Conn, t *nftables.Table, at netip.AddrPort) error {
	family, offset, address := byte(unix.NFPROTO_IPV4), uint32(ipv4DestinationAt), at.Addr().AsSlice()
	if at.Addr().Is6() {
		family, offset = unix.NFPROTO_IPV6, ipv6DestinationAt
	}
	equals := func(value ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value} }
	chain := conn.AddChain(&nftables.Chain{
		Table: t, Name: "input", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
	})
	conn.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, equals(family),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: uint32(len(address))}, equals(address...),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, equals(unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: tcpPortAt, Len: 2}, equals(byte(at.Port()>>8), byte(at.Port())),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: tcpFlagsAt, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{tcpSYN | tcpACK}, Xor: []byte{0}}, equals(tcpSYN),
		&expr.Reject{Type: unix.NFT_REJECT_TCP_RST},
	}})
	return conn.Flush()
}

// createOwned returns the socket that owns the new table. It returns nil before Linux 5.12, which has no owned tables.
func createOwned(t *nftables.Table, at netip.AddrPort) (owner *netlink.Conn, err error) {
	conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
		owner = c
		return nil
	}))
	if err != nil {
		return nil, err
	}
	err = addOwnedTable(owner, t)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil, owner.Close()
	}
	if err == nil {
		err = commitRule(conn, t, at)
	}
	if err != nil {
		return nil, errors.Join(err, owner.Close())
	}
	return owner, nil
}

// addOwnedTable encodes its own request, because the library omits a table's flags.
func addOwnedTable(owner *netlink.Conn, t *nftables.Table) error {
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_TABLE_NAME, Data: []byte(t.Name + "\x00")}, {Type: unix.NFTA_TABLE_FLAGS, Data: []byte{0, 0, 0, tableOwner}},
	})
	if err != nil {
		return err
	}
	batch := []byte{0, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES}
	if _, err := owner.SendMessages([]netlink.Message{
		{Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_BEGIN, Flags: netlink.Request}, Data: batch},
		{
			Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWTABLE, Flags: netlink.Request | netlink.Acknowledge | netlink.Create},
			Data:   append([]byte{byte(t.Family), unix.NFNETLINK_V0, 0, 0}, attributes...),
		},
		{Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_END, Flags: netlink.Request}, Data: batch},
	}); err != nil {
		return err
	}
	_, err = owner.Receive()
	return err
}
