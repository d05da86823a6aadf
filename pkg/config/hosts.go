package config

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// Hosts is the list of all storage hosts. Each process derives its pools and peers from it.
type Hosts []Host

// Host describes a storage host.
type Host struct {
	Name    string `yaml:"name"`
	Address string `yaml:"address"`
	// ReplicationAddress replaces Address for copies of a pool.
	ReplicationAddress string `yaml:"replicationAddress"`
	DirectoryPort      uint16 `yaml:"directoryPort"`
	RouterPort         uint16 `yaml:"routerPort"`
	// InCluster is true if the controller runs in a pod, on the Node with this name.
	InCluster bool       `yaml:"inCluster"`
	Pools     []HostPool `yaml:"pools"`
	Failover  Failover   `yaml:"failover"`
}

// HostPool is a pool that a host has or can get. Its settings are those of Pool and RoutedPool.
type HostPool struct {
	Name      string          `yaml:"name"`
	Parent    string          `yaml:"parent"`
	Addresses []string        `yaml:"addresses"`
	ISCSIPort uint16          `yaml:"iscsiPort"`
	NVMePort  uint16          `yaml:"nvmePort"`
	Multipath bool            `yaml:"multipath"`
	CHAP      volume.CHAPMode `yaml:"chap"`
	// StandbyEvery makes this host the pool's standby, and is the time between two rounds.
	StandbyEvery time.Duration     `yaml:"standbyEvery"`
	Labels       map[string]string `yaml:"labels"`
	Zone         string            `yaml:"zone"`
	Cordoned     bool              `yaml:"cordoned"`
}

func (p HostPool) parent() string { return cmp.Or(p.Parent, p.Name+"/csi") }

// Failover makes a host half of a pair. A join writes these settings into ha.yaml.
type Failover struct {
	Disks          []string `yaml:"disks"`
	ProtectedCache bool     `yaml:"protectedCache"`
	SharedDisks    bool     `yaml:"sharedDisks"`
	// Witness and the following settings apply to the pair, so only one host needs them.
	Witness  string `yaml:"witness"`
	Watchdog string `yaml:"watchdog"`
	Timeout  string `yaml:"timeout"`
	NFSLocks string `yaml:"nfsLocks"`
}

// IsSet reports whether the host is half of a pair.
func (f Failover) IsSet() bool { return len(f.Disks) > 0 || f.SharedDisks || f.Witness != "" }

// ID returns the name in the host's certificate. A node on the same machine has that name too.
func (h Host) ID() string {
	id, _ := volume.NodeName(h.Name) // Hosts.check reports the error
	return id
}

// Directory returns the HOST:PORT of the host's directory.
func (h Host) Directory() string {
	return net.JoinHostPort(h.Address, fmt.Sprint(cmp.Or(h.DirectoryPort, DefaultDirectoryPort)))
}

// Link returns the HOST:PORT at which the host accepts routers and the holders of the CA.
func (h Host) Link() string {
	return net.JoinHostPort(h.Address, fmt.Sprint(cmp.Or(h.RouterPort, DefaultRouterPort)))
}

// Addresses returns the addresses at which other machines connect to the host with TLS.
func (h Host) Addresses() []string {
	return slices.Compact([]string{h.Address, h.replicationAddress()})
}

func (h Host) replicationAddress() string { return cmp.Or(h.ReplicationAddress, h.Address) }

func (h Host) pool(name string) (HostPool, bool) {
	return first(h.Pools, func(p HostPool) bool { return p.Name == name })
}

// portals returns the addresses at which the host serves a pool.
func (h Host) portals(p HostPool) []string {
	if len(p.Addresses) > 0 {
		return p.Addresses
	}
	return []string{h.Address}
}

// Find returns the host with a name or an ID.
func (l Hosts) Find(name string) (Host, bool) {
	return first(l, func(h Host) bool { return strings.EqualFold(h.Name, name) || h.ID() == name })
}

// Of returns the hosts of a pool.
func (l Hosts) Of(pool string) Hosts {
	return slices.DeleteFunc(slices.Clone(l), func(h Host) bool { _, has := h.pool(pool); return !has })
}

// Around returns a host and all hosts that share a pool with it.
func (l Hosts) Around(h Host) Hosts {
	return slices.DeleteFunc(slices.Clone(l), func(other Host) bool {
		return !slices.ContainsFunc(h.Pools, func(p HostPool) bool { _, has := other.pool(p.Name); return has })
	})
}

// Substitutes returns a portal of each other host that can serve all pools behind a portal.
func (l Hosts) Substitutes(portal string) (portals []string) {
	others, pool := l, ""
	for _, h := range l {
		for _, p := range h.Pools {
			if slices.Contains(h.portals(p), portal) {
				others, pool = others.Of(p.Name), p.Name
			}
		}
	}
	for _, h := range others {
		if p, has := h.pool(pool); has && !slices.Contains(h.portals(p), portal) {
			portals = append(portals, h.portals(p)[0])
		}
	}
	return portals
}

// Pair returns both halves of a host's failover pair, or nil.
func (l Hosts) Pair(h Host) Hosts {
	if !h.Failover.IsSet() {
		return nil
	}
	return slices.DeleteFunc(l.Around(h), func(other Host) bool { return !other.Failover.IsSet() })
}

// replicates reports whether a host shares a pool with another host than its failover partner.
func (l Hosts) replicates(h Host) bool { return len(l.Around(h)) > max(1, len(l.Pair(h))) }

// chapOf returns the CHAP mode that any host states for a pool.
func (l Hosts) chapOf(pool string) (mode volume.CHAPMode) {
	for _, h := range l {
		p, _ := h.pool(pool)
		mode = cmp.Or(mode, p.CHAP)
	}
	return mode
}

// KeyFounder returns the ID of the only host that may create the master key, or "" if no host needs that key.
func (c Config) KeyFounder() string {
	for _, h := range c.Hosts {
		for _, p := range h.Pools {
			if c.UsesCredentials() && cmp.Or(c.Hosts.chapOf(p.Name), volume.CHAPDerived) == volume.CHAPDerived {
				return h.ID()
			}
		}
	}
	return ""
}

func first[T any](list []T, matches func(T) bool) (item T, found bool) {
	if i := slices.IndexFunc(list, matches); i >= 0 {
		return list[i], true
	}
	return item, false
}
