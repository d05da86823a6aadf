package config

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const maxHosts = 100

func (l Hosts) normalize() {
	for i := range l {
		h := &l[i]
		h.Name = strings.TrimSpace(h.Name)
		for _, a := range []*string{&h.Address, &h.ReplicationAddress, &h.Failover.Witness} {
			*a = normalizeAddress(strings.TrimSpace(*a))
		}
		for j := range h.Pools {
			p := &h.Pools[j]
			p.Name, p.Parent = strings.TrimSpace(p.Name), strings.TrimRight(strings.TrimSpace(p.Parent), "/")
			p.Addresses, p.CHAP = normalizeList(p.Addresses, normalizeAddress), volume.CHAPMode(input.Word(string(p.CHAP)))
		}
	}
}

// checkHosts validates all entries, so that a mistake appears where the list was written.
func (c *Config) checkHosts() error {
	if len(c.Hosts) > maxHosts {
		return fault.New(fault.Invalid, "hosts has %d entries, and the limit is %d", len(c.Hosts), maxHosts)
	}
	for i, h := range c.Hosts {
		if _, err := volume.NodeName(h.Name); err != nil {
			return invalidSetting("hosts.name", h.Name, "the host's name, such as storage-1")
		}
		if err := c.checkHost(h, c.Hosts[:i]); err != nil {
			return fault.New(fault.Invalid, "hosts: %s: %w", h.Name, err)
		}
	}
	router := Config{Mode: Router, RetiredPools: c.RetiredPools, Routing: c.Hosts.routing()}
	return router.checkRouting()
}

func (c *Config) checkHost(h Host, earlier Hosts) error {
	for _, a := range h.Addresses() {
		if _, err := volume.ParseAddress(a); err != nil {
			return fmt.Errorf("%w: %s", err, addressAdvice)
		}
	}
	if len(h.Pools) == 0 {
		return errors.New("pools is empty: list each pool that the host has or can get, such as {name: tank, parent: tank/csi}")
	}
	for _, other := range earlier {
		if err := h.checkBeside(other); err != nil {
			return err
		}
	}
	for _, p := range h.Pools {
		if p.StandbyEvery != 0 && len(c.Hosts.Of(p.Name)) < 2 {
			return fmt.Errorf("pool %q has standbyEvery, but no other host: list the pool under the host that has it too", p.Name)
		}
	}
	if pair := c.Hosts.Pair(h); pair != nil && (len(pair) != 2 || h.InCluster || len(pair.routing().Pools) != len(h.Pools)) {
		return errors.New("failover needs exactly two hosts outside the cluster: give both the same pools, and their failover.disks")
	}
	its := Default()
	its.Hosts, its.Directory.Address = c.Hosts, h.Directory()
	err := cmp.Or(its.derivePools(h), its.completePools(), its.deriveReplication(h), its.completeReplication())
	if err == nil && c.Serves(volume.NVMe) {
		return its.checkNVMePorts()
	}
	return err
}

func (h Host) checkBeside(other Host) error {
	if h.ID() == other.ID() || h.Directory() == other.Directory() {
		return fmt.Errorf("the entry for %s has the same name or address: list each host once", other.Name)
	}
	for _, p := range h.Pools {
		if o, _ := other.pool(p.Name); contradict(p.CHAP, o.CHAP) || contradict(p.Zone, o.Zone) {
			return fmt.Errorf("pool %q has another chap or zone on %s: set each only once", p.Name, other.Name)
		}
	}
	return nil
}

// contradict reports whether both values are set, and differ.
func contradict[T comparable](a, b T) bool { return cmp.Or(a, b) != cmp.Or(b, a) }
