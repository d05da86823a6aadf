package follow

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// A pin identifies the ZFS pool that a node last used under one name. An older copy of that pool
// has the same name, targets and exports, but mounted filesystems would be corrupted on it.
type pin struct {
	// GUID is empty until a directory reports it for one of the Addresses.
	GUID string `json:"guid,omitempty"`
	// Host and Import identify the latest import of the pool. Older hosts report no Import.
	Host   string `json:"host,omitempty"`
	Import string `json:"import,omitempty"`
	// Addresses are the addresses of the pool's latest host.
	Addresses []netip.Addr `json:"addresses"`
	// Server is the directory of the latest host. It is empty once that host has exported the pool
	// or has left the configuration.
	Server string `json:"server,omitempty"`
	// Lineage is nil in the pin of an older version, until a host reports the pool.
	Lineage *directory.Lineage `json:"lineage,omitempty"`
	// MinGeneration is the generation of the last promotion that the node has followed. Older stages are unusable.
	MinGeneration uint64 `json:"minGeneration,omitempty"`
}

// hostReport is a report and the directory that sent it.
type hostReport struct {
	directory.Report
	server string
}

// hostsOf returns the IP addresses in a list of host:port, and skips invalid entries.
func hostsOf(addresses []string) []netip.Addr {
	var list []netip.Addr
	for _, text := range addresses {
		if a, err := netip.ParseAddrPort(text); err == nil {
			list = append(list, a.Addr())
		}
	}
	return list
}

func hostsOfPorts(addresses []netip.AddrPort) []netip.Addr {
	var list []netip.Addr
	for _, a := range addresses {
		list = append(list, a.Addr())
	}
	return list
}

func overlap(a, b []netip.Addr) bool {
	return slices.ContainsFunc(a, func(x netip.Addr) bool { return slices.Contains(b, x) })
}

// isSameImport reports whether the pool in r has stayed imported since the pin was set.
func (p pin) isSameImport(r directory.Report) bool {
	return p.Import != "" && r.Import == p.Import && r.Host == p.Host
}

// admits reports whether r describes the pinned pool.
func (p pin) admits(r directory.Report) bool {
	if p.GUID == "" {
		return overlap(p.Addresses, hostsOf(r.Addresses))
	}
	return r.GUID == p.GUID || p.isSameImport(r)
}

// learn returns the pin with the GUID that the reports give to the pinned pool. That GUID changes
// with `zpool reguid`.
func (p pin) learn(reports []hostReport, servers []string) pin {
	if !slices.Contains(servers, p.Server) {
		p.Server = ""
	}
	for _, r := range reports {
		if r.GUID != "" && r.GUID != p.GUID && p.admits(r.Report) {
			p.GUID, p.Host, p.Import = r.GUID, r.Host, r.Import
		}
		if r.server == p.Server && r.State == directory.Exported {
			p.Server = ""
		}
	}
	return p
}

// moveTo returns the pin of a pool that the node has located.
func (p pin) moveTo(l directory.Location) pin {
	if l.Report.GUID != "" {
		p.GUID, p.Lineage = l.Report.GUID, &l.Report.Lineage
	}
	p.Host, p.Import, p.Addresses, p.Server = l.Report.Host, l.Report.Import, hostsOf(l.Report.Addresses), l.Server
	return p
}

// mayReturn reports whether a host can still have the pinned pool. A node without volumes then
// keeps its pin too, so that new pods do not start on a copy during a short outage.
func (p pin) mayReturn(reports []hostReport) bool {
	if p.GUID == "" {
		return false
	}
	isReplaced := func(r hostReport) bool { return r.server == p.Server && r.State.Healthy() }
	return slices.ContainsFunc(reports, func(r hostReport) bool { return p.admits(r.Report) }) ||
		p.Server != "" && !slices.ContainsFunc(reports, isReplaced)
}

// refusal explains why the node does not use the pool in r, and what is safe to do.
func (p pin) refusal(r directory.Report) string {
	cause := fmt.Sprintf("the pool on %s has the GUID %s, but this node has used the pool with the GUID %s", r.Host, r.GUID, p.GUID)
	switch {
	case p.GUID == "":
		cause = fmt.Sprintf("the pool on %s may differ from the pool that this node uses at %s, whose GUID no directory has reported", r.Host, p.Addresses)
	case r.GUID == "":
		cause = fmt.Sprintf("%s reports no GUID, so its pool may differ from the pool with the GUID %s that this node has used", r.Host, p.GUID)
	}
	advice := "; an older copy would corrupt mounted volumes: bring back the original pool, or give it up by stopping the pods of its volumes on all nodes"
	if p.Server != "" && p.Host != r.Host {
		advice += ", and only then take " + p.Server + " out of the list of hosts"
	}
	return cause + advice
}
