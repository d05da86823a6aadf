package pacemaker

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
)

// The IDs of Tarn's resources.
const (
	// PoolResource imports and serves the pool.
	PoolResource = "tarn-pool"
	// DisksResource is the promotable clone of DRBD.
	DisksResource = "tarn-disks"
	diskResource  = "tarn-drbd"
)

// Status is Pacemaker's view of the cluster, as crm_mon(8) prints it in XML.
type Status struct {
	Leader struct {
		Present bool `xml:"present,attr"`
		Quorum  bool `xml:"with_quorum,attr"`
	} `xml:"summary>current_dc"`
	Options struct {
		Fencing      bool   `xml:"stonith-enabled,attr"`
		Maintenance  bool   `xml:"maintenance-mode,attr"`
		StopAll      bool   `xml:"stop-all-resources,attr"`
		QuorumPolicy string `xml:"no-quorum-policy,attr"`
	} `xml:"summary>cluster_options"`
	Nodes     []Node     `xml:"nodes>node"`
	Resources []Resource `xml:"resources>resource"`
	Instances []Resource `xml:"resources>clone>resource"`
	Bans      []Ban      `xml:"bans>ban"`
	History   []struct {
		Node      string `xml:"name,attr"`
		Resources []struct {
			ID       string `xml:"id,attr"`
			Failures string `xml:"fail-count,attr"`
		} `xml:"resource_history"`
	} `xml:"node_history>node"`
}

// Node is a host of the cluster.
type Node struct {
	Name        string `xml:"name,attr"`
	Online      bool   `xml:"online,attr"`
	Standby     bool   `xml:"standby,attr"`
	Maintenance bool   `xml:"maintenance,attr"`
	// ExpectedUp is false from an orderly stop or a fencing until the host has joined again.
	ExpectedUp bool `xml:"expected_up,attr"`
	// Pending is true while the host is a member of corosync, but Pacemaker has not joined.
	Pending bool `xml:"pending,attr"`
	// Unclean is true until a lost or failed host has been fenced.
	Unclean bool `xml:"unclean,attr"`
}

// IsOff reports whether the host has been fenced, or has left the cluster in order.
func (n Node) IsOff() bool { return !n.Online && !n.Pending && !n.Unclean }

// HasLeft is like IsOff for a host on which corosync runs. Pacemaker does not fence such a host
// (determine_online_status_fencing in lib/pengine/unpack.c).
func (n Node) HasLeft() bool { return n.Pending && !n.ExpectedUp && !n.Unclean }

// IsUp reports whether the host is a healthy member.
func (n Node) IsUp() bool { return n.Online && !n.Pending && !n.Unclean }

// Resource is a resource, or an instance of a clone.
type Resource struct {
	ID      string `xml:"id,attr"`
	Agent   string `xml:"resource_agent,attr"`
	Role    string `xml:"role,attr"`
	Failed  bool   `xml:"failed,attr"`
	Managed string `xml:"managed,attr"`
	Nodes   []Node `xml:"node"`
}

func (r Resource) isFenceDevice() bool { return strings.HasPrefix(r.Agent, "stonith:") }

// Ban is a constraint that keeps a resource away from a host.
type Ban struct {
	ID       string `xml:"id,attr"`
	Resource string `xml:"resource,attr"`
	Node     string `xml:"node,attr"`
}

// ParseStatus parses the output of crm_mon.
func ParseStatus(raw []byte) (Status, error) {
	var s Status
	if err := xml.Unmarshal(raw, &s); err != nil {
		return Status{}, fmt.Errorf("cannot parse the output of crm_mon: %w", err)
	}
	return s, nil
}

// HasQuorum reports whether this host's part of the cluster may run resources.
func (s Status) HasQuorum() bool { return s.Leader.Present && s.Leader.Quorum }

// Node returns the named host. A host that Pacemaker does not list counts as unclean.
func (s Status) Node(name string) Node {
	if i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == name }); i >= 0 {
		return s.Nodes[i]
	}
	return Node{Name: name, Unclean: true}
}

// HasPool reports whether the pool's resource is configured.
func (s Status) HasPool() bool {
	return slices.ContainsFunc(s.Resources, func(r Resource) bool { return r.ID == PoolResource })
}

func (s Status) all() []Resource { return slices.Concat(s.Resources, s.Instances) }

// HasJoinedDisks reports whether DRBD's own agent runs the disks, which it can only do in one resource.
func (s Status) HasJoinedDisks() bool {
	return slices.ContainsFunc(s.Instances, func(r Resource) bool { return r.ID == diskResource && strings.Contains(r.Agent, "linbit") })
}

// HasFenceDevice reports whether the user has configured fence devices, and all of them work.
func (s Status) HasFenceDevice() bool {
	return slices.ContainsFunc(s.all(), Resource.isFenceDevice) && s.BrokenFenceDevice() == ""
}

// BrokenFenceDevice returns the ID of a fence device that runs on no host, or "".
func (s Status) BrokenFenceDevice() string {
	for _, device := range s.all() {
		works := func(r Resource) bool { return r.ID == device.ID && r.Role == "Started" && !r.Failed }
		if device.isFenceDevice() && !slices.ContainsFunc(s.all(), works) {
			return device.ID
		}
	}
	return ""
}

// Active returns the healthy host that serves the pool, or "".
func (s Status) Active() string {
	for _, r := range s.Resources {
		if r.ID == PoolResource && r.Role == "Started" && !r.Failed && len(r.Nodes) == 1 && s.Node(r.Nodes[0].Name).IsUp() {
			return r.Nodes[0].Name
		}
	}
	return ""
}

// IsStale reports whether MarkStale has been called for a host.
func (s Status) IsStale(host string) bool {
	return slices.ContainsFunc(s.Bans, func(b Ban) bool { return b.ID == staleID(host) })
}

// Obstacle returns the reason why Pacemaker would not start the pool on a host, or "".
func (s Status) Obstacle(host string) string {
	ban := slices.IndexFunc(s.Bans, func(b Ban) bool {
		return b.Node == host && (b.Resource == PoolResource || b.Resource == DisksResource)
	})
	switch n := s.Node(host); {
	case !s.HasQuorum():
		return "the cluster has no quorum, which takes two of the three machines"
	case !s.HasPool():
		return "the setup is not finished on the second host"
	case s.Options.Maintenance:
		return "Pacemaker is in maintenance mode"
	case s.Options.StopAll:
		return "Pacemaker has the option stop-all-resources"
	case n.Maintenance:
		return host + " is in maintenance mode"
	case s.unmanaged() != "":
		return "Pacemaker does not manage " + s.unmanaged() + ", because of is-managed or maintenance"
	case n.Unclean:
		return host + " is lost, and not fenced yet"
	case !n.IsUp():
		return host + " is offline"
	case n.Standby:
		return host + " is in standby mode"
	case s.IsStale(host):
		return "the copy on " + host + " has missed writes"
	case ban >= 0:
		return fmt.Sprintf("the constraint %s keeps the pool away from %s", s.Bans[ban].ID, host)
	case s.hasFailed(host):
		return "the pool has failed on " + host + " a short time ago"
	}
	return ""
}

func (s Status) unmanaged() string {
	for _, r := range s.all() {
		if (r.ID == PoolResource || r.ID == diskResource) && r.Managed == "false" {
			return r.ID
		}
	}
	return ""
}

func (s Status) hasFailed(host string) bool {
	for _, node := range s.History {
		for _, r := range node.Resources {
			if node.Node == host && r.ID == PoolResource && r.Failures != "" && r.Failures != "0" {
				return true
			}
		}
	}
	return false
}
