package daemon

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// watchAddresses returns a function that detects an outdated node ID. The orchestrator reads the ID only
// when the daemon starts, so the hosts keep exporting to the old address.
// own returns the addresses of all interfaces, and sources those from which the node reaches the hosts.
func watchAddresses(id volume.NodeID, isConfigured bool, own, sources func() ([]netip.Addr, error)) (func() error, error) {
	atStart, err := own()
	return func() error {
		present, ownErr := own()
		// An address that was never the node's own is that of a NAT.
		lost := slices.IndexFunc(id.Addresses, func(a netip.Addr) bool { return slices.Contains(atStart, a) && !slices.Contains(present, a) })
		if ownErr != nil || lost < 0 {
			return nil //nolint:nilerr // without the addresses, no change is known
		}
		// If no new address has appeared, only a link is down, which other problems report.
		used, routeErr := sources()
		next := slices.IndexFunc(used, func(a netip.Addr) bool { return !slices.Contains(atStart, a) })
		if routeErr != nil || next < 0 {
			return nil //nolint:nilerr // without a route, the link is down too
		}
		change := fmt.Errorf("node %s connects from %s, but its volumes are exported to %s", id.Name, used[next], id.Addresses[lost])
		if isConfigured {
			return fmt.Errorf("%w: correct nodeAddresses or --node-address", change)
		}
		return change
	}, err
}

// watchNodeID adds the source for a change of the node's address.
func (d *daemon) watchNodeID(text string) error {
	id, err := volume.ParseNodeID(text)
	if err != nil {
		return err
	}
	c := d.cfg
	d.mon.sources.AddressChange, err = watchAddresses(id, len(c.NodeAddresses) > 0, check.InterfaceAddresses, func() ([]netip.Addr, error) { return sourceAddresses(c) })
	return err
}
