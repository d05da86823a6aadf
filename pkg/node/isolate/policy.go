package isolate

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
)

// The rules match kinds of interfaces, so that a new pod is isolated from its first packet.
var (
	// podKinds lead only to pods, unless classify finds otherwise.
	podKinds = []string{"veth", "netkit", "bridge"}
	// sharedKinds can carry the traffic of both pods and machines.
	sharedKinds = []string{"openvswitch", "vxlan", "geneve", "ipip"}
)

// policy holds everything on which the rules depend.
type policy struct {
	hosts, allow        []netip.Prefix
	ports, alwaysClosed []uint16
	// isHost is true if this node is a storage host. Its NFS server listens on all addresses.
	isHost bool
	// machineLinks and sharedLinks name the interfaces of podKinds that lead to no pods, and not only to pods.
	machineLinks, sharedLinks []string
	// nodes lists the node networks that are attached to an interface.
	nodes []attachedNetwork
}

type attachedNetwork struct {
	link    string
	network netip.Prefix
}

// classify finds the interfaces on which the traffic of other nodes can arrive.
func (p *policy) classify(links []link, own []netip.Addr, nodeNetworks []netip.Prefix) {
	hasPods, hasMachines := map[uint32]bool{}, map[uint32]bool{} // by bridge
	for _, l := range links {
		if l.leadsToContainer() {
			hasPods[l.master] = true
		} else {
			hasMachines[l.master] = true
		}
	}
	for _, l := range links {
		isUplink := false
		for _, a := range l.addresses {
			p.isHost = p.isHost || slices.Contains(p.hosts, only(a.Addr()))
			isUplink = isUplink || slices.Contains(own, a.Addr()) ||
				slices.ContainsFunc(p.hosts, func(h netip.Prefix) bool { return h.IsSingleIP() && a.Contains(h.Addr()) })
			// A wider node network, such as 10.0.0.0/8, may include the pods.
			for _, n := range nodeNetworks {
				if a.Bits() <= n.Bits() && a.Contains(n.Addr()) {
					p.nodes = append(p.nodes, attachedNetwork{l.name, n})
				}
			}
		}
		switch {
		case !slices.Contains(podKinds, l.kind):
		case hasMachines[l.index] && !hasPods[l.index]:
			p.machineLinks = append(p.machineLinks, l.name)
		case hasMachines[l.index] || isUplink:
			p.sharedLinks = append(p.sharedLinks, l.name)
		}
	}
}

// chains returns the rules. They apply to each packet, so they also cut established connections.
func (p policy) chains() []chain {
	// Postrouting shows the masquerading and the packets of IPVS. Forward is for
	// kernels before 5.5, where postrouting lacks the input interface.
	list := []chain{
		{"forward", nftables.ChainHookForward, p.portRules("hosts")},
		{"postrouting", nftables.ChainHookPostrouting, p.portRules("hosts")},
		{"hosts", nil, append(p.exceptions(), p.hostRules()...)},
		{"sources", nil, p.sourceRules()},
	}
	if p.isHost {
		list = append(list,
			chain{"input", nftables.ChainHookInput, p.portRules("this-host")},
			chain{"this-host", nil, slices.Concat(p.exceptions(), p.hostRules(), []rule{goTo("sources")})})
	}
	return list
}

func (p policy) portRules(next string) (rules []rule) {
	for _, port := range p.ports {
		rules = append(rules, all(isTCP, toPort(equal, port), goTo(next)), all(isUDP, toPort(equal, port), goTo(next)))
	}
	return rules
}

// exceptions accepts the node's own packets and the allowed sources.
func (p policy) exceptions() []rule {
	const none, loopback = 0, 1
	// In a VRF, the node's own packets have the VRF as their input interface.
	rules := []rule{all(fromIndex(none), accept), all(fromIndex(loopback), accept), all(fromKind("vrf"), accept)}
	var mayOpen rule
	for _, port := range p.alwaysClosed {
		mayOpen = all(mayOpen, toPort(unequal, port))
	}
	for _, network := range p.allow {
		rules = append(rules, acceptSource(mayOpen, network)...)
	}
	return rules
}

func (p policy) hostRules() (rules []rule) {
	for _, host := range p.hosts {
		rules = append(rules, all(toNetwork(host), wasNotToNetwork(host), drop), all(toNetwork(host), goTo("sources")))
	}
	return rules
}

// sourceRules decides on the packets for a server.
func (p policy) sourceRules() []rule {
	// Nodes connect to a server's own address. A pod of any node could use a NodePort or hostPort that
	// leads there. IPVS sets no NAT status, so the original address and port are compared too.
	rules := []rule{all(hasStatus(destinationNAT), drop)}
	for _, port := range p.ports {
		rules = append(rules, all(toPort(equal, port), wasNotToPort(port), drop))
	}
	for _, n := range p.nodes {
		rules = append(rules, acceptSource(fromLink(n.link), n.network)...)
	}
	for _, name := range p.machineLinks {
		rules = append(rules, all(fromLink(name), accept))
	}
	for _, name := range p.sharedLinks {
		rules = append(rules, all(fromLink(name), hasStatus(sourceNAT), drop), all(fromLink(name), accept))
	}
	for _, kind := range sharedKinds {
		rules = append(rules, all(fromKind(kind), hasStatus(sourceNAT), drop))
	}
	for _, kind := range podKinds {
		rules = append(rules, all(fromKind(kind), drop))
	}
	return rules
}

// acceptSource accepts the packets whose source was in a network before any masquerading.
func acceptSource(when rule, network netip.Prefix) []rule {
	return []rule{all(when, wasFromNetwork(network), accept), all(when, isUntracked, fromNetwork(network), accept)}
}
