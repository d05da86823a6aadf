package ha

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

const listedHeader = "# `tarn ha setup` replaces this file. Change failover in the list of hosts instead.\n"

// Listed returns the content of File for a completed configuration, or "" if its list puts this machine into no pair.
func Listed(c config.Config) (string, error) {
	h, _ := c.Hosts.Find(c.HostName)
	if !c.HasPools() || !h.Failover.IsSet() {
		return "", nil
	}
	zpool := zfs.PoolOf(c.Pools[0].Parent)
	if err := checkPool("the start of pools.parent", zpool); err != nil {
		return "", h.Invalid(err)
	}
	return Describe(c.Hosts.Pair(h), zpool)
}

// CheckListed returns an error if the list of hosts describes the pair differently. Only the setup applies such a
// change, because a running cluster relies on its addresses and timeouts.
func (c *Cluster) CheckListed(cfg config.Config) error {
	text, err := Listed(cfg)
	if text == "" {
		return err
	}
	if listed, err := Parse(text); err != nil || reflect.DeepEqual(listed, c) {
		return err
	}
	return fmt.Errorf("its %s differs: correct the list, or run `tarn ha setup` there", File)
}

// Describe returns the content of File for the result of config.Hosts.Pair.
func Describe(pair config.Hosts, zpool string) (string, error) {
	a, b := pair[0].Failover, pair[1].Failover
	var hosts []Host
	for _, h := range pair {
		host := Host{h.Name, h.Address, h.ReplicationAddress, h.Failover.Disks, h.Failover.ProtectedCache}
		if err := cmp.Or(checkListedHost(host), checkListedSettings(h.Failover)); err != nil {
			return "", h.Invalid(err)
		}
		hosts = append(hosts, host)
	}
	settings := map[string]any{"pool": zpool, "hosts": hosts, "sharedDisks": a.SharedDisks || b.SharedDisks}
	for key, both := range map[string][]string{
		"witness": {a.Witness, b.Witness}, "watchdog": {a.Watchdog, b.Watchdog}, "timeout": {a.Timeout, b.Timeout}, "nfsLocks": {a.NFSLocks, b.NFSLocks},
	} {
		if settings[key] = cmp.Or(both...); both[1] != "" && both[1] != settings[key] {
			return "", fmt.Errorf("hosts: failover.%s differs between %s and %s: set it only once", key, pair[0].Name, pair[1].Name)
		}
	}
	text, err := config.Encode(settings)
	if err == nil {
		_, err = Parse(text)
	}
	if err != nil {
		return "", fmt.Errorf("hosts: failover of %s and %s: %w", pair[0].Name, pair[1].Name, err)
	}
	return listedHeader + text, nil
}

// checkListedHost validates a copy of the host, and names the keys of the list instead of those of File.
func checkListedHost(h Host) error {
	h.Disks = slices.DeleteFunc(slices.Clone(h.Disks), func(disk string) bool { return disk == "" }) // config.Encode omits these
	return h.complete("", "failover.disks")
}

// checkListedSettings validates the settings of the pair that one host states.
func checkListedSettings(f config.Failover) error {
	if f.Witness != "" {
		if err := completeAddress("failover.witness", &f.Witness); err != nil {
			return err
		}
	}
	if f.Watchdog != "" {
		if err := completeWatchdog("failover.watchdog", &f.Watchdog); err != nil {
			return err
		}
	}
	if _, ok := input.Bool(f.NFSLocks); f.NFSLocks != "" && !ok {
		return invalid("failover.nfsLocks", f.NFSLocks, input.WantBool)
	}
	if f.Timeout == "" {
		return nil
	}
	timeout, ok := input.Duration(f.Timeout)
	if !ok {
		return invalid("failover.timeout", f.Timeout, "a duration such as "+defaultTimeout.String())
	}
	return checkTimeout("failover.timeout", timeout)
}
