package isolate

import (
	"errors"
	"fmt"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const (
	kernelAdvice = "run Tarn with CAP_NET_ADMIN on Linux 5.5 or later with the modules nf_tables and nft_ct"
	// priority is after IPVS and all NAT. A drop is final, even if an earlier chain has accepted the packet.
	priority = 110
	// bufferBytesPerRule has room for a rule, its echo and its acknowledgment. The default socket buffers
	// overflow at about a hundred rules.
	bufferBytesPerRule = 8 << 10
)

// chain is a base chain if it has a hook. The table has no sets, because an older nft, such as that of
// kube-proxy or Calico, can crash on the sets of other programs.
type chain struct {
	name  string
	hook  *nftables.ChainHook
	rules []rule
}

func countRules(chains []chain) (n int) {
	for _, c := range chains {
		n += len(c.rules)
	}
	return n
}

// writeTable replaces a table in one transaction. Without chains, it deletes the table.
func writeTable(name string, chains []chain) error {
	conn, err := nftables.New(nftables.WithSockOptions(func(c *netlink.Conn) error {
		size := (1 + countRules(chains)) * bufferBytesPerRule
		return errors.Join(c.SetReadBuffer(size), c.SetWriteBuffer(size))
	}))
	if err != nil {
		return err
	}
	table := conn.AddTable(&nftables.Table{Name: name, Family: nftables.TableFamilyINet}) // so that the deletion cannot fail
	conn.DelTable(table)
	if len(chains) > 0 {
		conn.AddTable(table)
	}
	for _, c := range chains {
		added := &nftables.Chain{Table: table, Name: c.name}
		if c.hook != nil {
			added.Type, added.Hooknum, added.Priority = nftables.ChainTypeFilter, c.hook, nftables.ChainPriorityRef(priority)
		}
		conn.AddChain(added)
	}
	for _, c := range chains {
		for _, r := range c.rules {
			conn.AddRule(&nftables.Rule{Table: table, Chain: &nftables.Chain{Name: c.name}, Exprs: r})
		}
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("cannot write the nftables table %s: %.200v: %s", name, err, kernelAdvice) // each rule can add an error
	}
	return nil
}

// dumpTable returns the encoded attributes of a table and of each of its rules, or nil if there is no table.
func dumpTable(name string) ([]string, error) {
	const subsystem = unix.NFNL_SUBSYS_NFTABLES << 8
	header := []byte{unix.NFPROTO_INET, unix.NFNETLINK_V0, 0, 0}
	// NFTA_RULE_TABLE equals NFTA_TABLE_NAME.
	filter, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NFTA_TABLE_NAME, Data: []byte(name + "\x00")}})
	if err != nil {
		return nil, err
	}
	table, err := request(unix.NETLINK_NETFILTER, subsystem|unix.NFT_MSG_GETTABLE, 0, append(header, filter...))
	if errors.Is(err, unix.ENOENT) {
		return nil, nil
	}
	var rules []netlink.Message
	if err == nil {
		rules, err = request(unix.NETLINK_NETFILTER, subsystem|unix.NFT_MSG_GETRULE, netlink.Dump, append(header, filter...))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the nftables table %s: %w: %s", name, err, kernelAdvice)
	}
	var dump []string
	for _, m := range append(table, rules...) {
		dump = append(dump, string(m.Data[len(header):])) // the header changes with every other table
	}
	return dump, nil
}

// request sends one netlink message and returns the replies.
func request(protocol int, kind netlink.HeaderType, flags netlink.HeaderFlags, data []byte) ([]netlink.Message, error) {
	conn, err := netlink.Dial(protocol, nil)
	if err != nil {
		return nil, err
	}
	replies, err := conn.Execute(netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: data})
	return replies, errors.Join(err, conn.Close())
}
