package forward

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"
)

// chains returns the two chains of a table. The hold chain drops packets, and runs before
// connection tracking. It is a filter chain, because a NAT chain sees only the first packet of
// a connection. The forward chain does the NAT, and runs before the chains of kube-proxy and
// service meshes.
func chains(name string) (hold, forward *nftables.Chain) {
	table := &nftables.Table{Name: name, Family: nftables.TableFamilyINet}
	hold = &nftables.Chain{Table: table, Name: "hold", Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityRaw}
	forward = &nftables.Chain{Table: table, Name: "translate", Type: nftables.ChainTypeNAT,
		Hooknum: nftables.ChainHookOutput, Priority: new(*nftables.ChainPriorityNATDest - 10)}
	return hold, forward
}

// writeRules replaces the kernel's table in one transaction.
func writeRules(name string, rules []rule) error {
	var conn nftables.Conn
	hold, forward := chains(name)
	conn.AddTable(hold.Table)
	conn.FlushTable(hold.Table)
	conn.AddChain(hold)
	conn.AddChain(forward)
	for _, r := range rules {
		chain, action := hold, []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
		if r.Server.IsValid() {
			chain, action = forward, []expr.Any{
				&expr.Immediate{Register: 1, Data: r.Server.AsSlice()},
				&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(family(r.Server)), RegAddrMin: 1},
			}
		}
		conn.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: append(matchDestination(r.Local), action...),
			UserData: userdata.AppendString(nil, userdata.TypeComment, r.Pool)})
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("cannot write the nftables table %s: %w: %s", name, err, kernelAdvice)
	}
	return nil
}

// matchDestination returns the expressions of "ip daddr ADDRESS" or "ip6 daddr ADDRESS".
func matchDestination(a netip.Addr) []expr.Any {
	offset := uint32(16)
	if a.Is6() {
		offset = 24
	}
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
		&expr.Cmp{Register: 1, Data: []byte{family(a)}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: uint32(a.BitLen() / 8)},
		&expr.Cmp{Register: 1, Data: a.AsSlice()},
	}
}

// readRules returns the sorted rules of the kernel's table. A missing table has no rules.
func readRules(name string) ([]rule, error) {
	var conn nftables.Conn
	var rules []rule
	hold, forward := chains(name)
	for _, chain := range []*nftables.Chain{hold, forward} {
		list, err := conn.GetRules(chain.Table, chain)
		if err != nil {
			return nil, fmt.Errorf("cannot read the nftables table %s: %w: %s", name, err, kernelAdvice)
		}
		for _, found := range list {
			rules = append(rules, decodeRule(found))
		}
	}
	slices.SortFunc(rules, byLocal)
	return rules, nil
}

func decodeRule(found *nftables.Rule) (r rule) {
	r.Pool, _ = userdata.GetString(found.UserData, userdata.TypeComment)
	for _, e := range found.Exprs {
		switch e := e.(type) {
		case *expr.Cmp: // the last comparison has the address
			r.Local, _ = netip.AddrFromSlice(e.Data)
		case *expr.Immediate:
			r.Server, _ = netip.AddrFromSlice(e.Data)
		}
	}
	return r
}

// family returns AF_INET or AF_INET6. Netfilter's NFPROTO constants have the same values.
func family(a netip.Addr) byte {
	if a.Is6() {
		return unix.AF_INET6
	}
	return unix.AF_INET
}
