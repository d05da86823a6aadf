package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config/label"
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
			p.Name, p.Parent = strings.TrimSpace(p.Name), normalizeDataset(p.Parent)
			p.Addresses, p.CHAP = normalizeList(p.Addresses, normalizeAddress), volume.CHAPMode(input.Word(string(p.CHAP)))
			p.Zone = strings.TrimSpace(p.Zone)
			for key, value := range p.Labels {
				p.Labels[key] = strings.TrimSpace(value)
			}
		}
	}
}

// checkHosts validates all entries, so that a mistake appears where the list was written. It checks
// the values of all hosts before it compares them, so that no host is blamed for the value of another.
func (c *Config) checkHosts() error {
	if len(c.Hosts) > maxHosts {
		return fault.New(fault.Invalid, "hosts has %d entries, and the limit is %d", len(c.Hosts), maxHosts)
	}
	for i, h := range c.Hosts {
		if _, err := volume.NodeName(h.Name); err != nil {
			return fmt.Errorf("hosts: entry %d: %w", i+1, invalidSetting("name", h.Name, "the host's name, such as storage-1"))
		}
		if err := c.checkHostValues(h); err != nil {
			return h.Invalid(err)
		}
	}
	for i, h := range c.Hosts {
		if err := c.checkHostRelations(h, c.Hosts[:i]); err != nil {
			return h.Invalid(err)
		}
	}
	return nil
}

// Invalid returns an error that places a mistake in the host's entry of the list.
func (h Host) Invalid(mistake error) error {
	return fault.New(fault.Invalid, "hosts: %s: %w", volume.Printable(h.Name), mistake)
}

// checkHostValues validates the values in one entry. Package ha validates those of Failover.
func (c *Config) checkHostValues(h Host) error {
	for _, a := range [][2]string{{"address", h.Address}, {"replicationAddress", h.replicationAddress()}} {
		if _, err := volume.ParseAddress(a[1]); err != nil {
			return fmt.Errorf("%s: %w: %s", a[0], err, addressAdvice)
		}
	}
	if len(h.Pools) == 0 {
		return errors.New("pools is empty: list each pool that the host has or can get, such as {name: tank, parent: tank/csi}")
	}
	if h.InCluster && h.Failover.IsSet() {
		return errors.New("inCluster and failover are both set: run a failover pair outside the cluster")
	}
	for _, p := range h.Pools {
		if err := c.checkHostPool(h, p); err != nil {
			return err
		}
	}
	alone := Default()
	alone.Hosts = Hosts{h}
	err := cmp.Or(alone.derivePools(h), alone.completePools())
	if err == nil && c.Serves(volume.NVMe) {
		return alone.checkNVMePorts()
	}
	return err
}

// checkHostPool validates what completePools does not see, or would report under a key that the list lacks.
func (c *Config) checkHostPool(h Host, p HostPool) error {
	switch {
	case p.Parent == "" && volume.ValidPool(p.Name) && !parentPattern.MatchString(p.parent()):
		return fmt.Errorf("pools.name is %q, which cannot be the name of a ZFS pool: set pools.parent too", p.Name)
	case slices.Contains(c.RetiredPools, p.Name):
		return fmt.Errorf("pools.name is %q, which is retired: remove the pool from hosts or from retiredPools", p.Name)
	case p.StandbyEvery != 0 && len(c.Hosts.Of(p.Name)) < 2:
		return fmt.Errorf("pool %q has pools.standbyEvery, but no other host: list the pool under the host that has it too", p.Name)
	case p.StandbyEvery != 0 && c.Hosts.replicates(h) && (p.StandbyEvery < 10*time.Second || p.StandbyEvery > 7*24*time.Hour):
		return invalidSetting("pools.standbyEvery", p.StandbyEvery.String(), "from 10s to 7d")
	case p.Zone != "" && !segment.MatchString(p.Zone):
		return invalidSetting("pools.zone", p.Zone, "a value of the nodes' label "+volume.ZoneKey)
	}
	for key, value := range p.Labels {
		if !label.Valid(key) || !label.Valid(value) {
			return invalidSetting("pools.labels", key+": "+value, "a key and a value of "+label.Form)
		}
	}
	return nil
}

// checkHostRelations compares an entry with the others.
func (c *Config) checkHostRelations(h Host, earlier Hosts) error {
	for _, other := range earlier {
		if err := h.checkBeside(other); err != nil {
			return err
		}
	}
	if pair := c.Hosts.Pair(h); pair != nil && (len(pair) != 2 || len(pair.routing().Pools) != len(h.Pools)) {
		return errors.New("failover needs exactly two hosts: give both the same pools, and their failover.disks")
	}
	return (&Config{Hosts: c.Hosts}).deriveReplication(h)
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
