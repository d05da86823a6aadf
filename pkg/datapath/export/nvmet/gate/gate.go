// Package gate makes nftables reject new TCP connections to an address, as if nothing listened there.
// Established connections continue.
//
// A closed address has two tables with the same rule. An ordinary table outlives the process. An owned
// table ends with the process, but survives `nft flush ruleset`, and so the reload of a firewall.
package gate

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
)

// Gate closes and opens addresses. It is safe for concurrent use.
type Gate struct {
	prefix string

	mu sync.Mutex
	// owners holds the sockets of the owned tables.
	owners map[netip.AddrPort]*netlink.Conn
}

// New returns a Gate whose tables have names that begin with prefix. It does not access the kernel.
func New(prefix string) *Gate {
	return &Gate{prefix: prefix, owners: map[netip.AddrPort]*netlink.Conn{}}
}

// table returns a name that nft can parse, so that a saved ruleset stays valid.
func (g *Gate) table(at netip.AddrPort, suffix string) *nftables.Table {
	name := fmt.Sprintf("%s-%s-%d%s", g.prefix, strings.ReplaceAll(at.Addr().String(), ":", "_"), at.Port(), suffix)
	return &nftables.Table{Name: name, Family: nftables.TableFamilyINet}
}

// Close starts to reject connections. It is idempotent.
func (g *Gate) Close(at netip.AddrPort) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	table := g.table(at, "")
	isThere, err := exists(table)
	if err == nil && !isThere {
		var conn nftables.Conn
		err = commitRule(&conn, conn.AddTable(table), at)
	}
	if err == nil && g.owners[at] == nil {
		g.owners[at], err = createOwned(g.table(at, "-owned"), at)
	}
	if err != nil {
		return fmt.Errorf("cannot write the nftables table %s: %w", table.Name, err)
	}
	return nil
}

// Open undoes Close, even that of an earlier process. It changes nothing if the address is open.
func (g *Gate) Open(at netip.AddrPort) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	table := g.table(at, "")
	isThere, err := exists(table)
	if isThere {
		var conn nftables.Conn
		conn.DelTable(conn.AddTable(table)) // succeeds even after a concurrent flush
		err = conn.Flush()
	}
	if owner := g.owners[at]; err == nil && owner != nil {
		delete(g.owners, at)
		err = owner.Close()
	}
	if err != nil {
		return fmt.Errorf("cannot remove the nftables table %s: %w", table.Name, err)
	}
	return nil
}

// IsClosed reports whether connections are rejected.
func (g *Gate) IsClosed(at netip.AddrPort) (bool, error) {
	g.mu.Lock()
	isOwned := g.owners[at] != nil
	g.mu.Unlock()
	if isOwned {
		return true, nil
	}
	return exists(g.table(at, ""))
}
