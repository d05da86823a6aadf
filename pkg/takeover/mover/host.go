package mover

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkHost refuses a dataset that may be a copy. Tools such as syncoid keep the names and properties, so only the old
// driver's objects show which machine has the live data.
func (c *call) checkHost(ctx context.Context) error {
	isVouchedFor := c.IsHostChosen || c.GUID != ""
	isOwnNode := c.Source.Node != "" && slices.Contains(c.ownNames(), c.Source.Node)
	if isVouchedFor || isOwnNode {
		return nil
	}
	doubt := refusal("the old driver uses %s, which does not seem to be this host, so %s may be a copy: if it is the live data, import this claim alone with --host",
		volume.Printable(cmp.Or(c.Source.Node, c.Source.Server)), c.dataset.Name)
	if c.Source.Server == "" {
		return doubt
	}
	isOwn, err := c.isOwnServer(ctx, c.Source.Server)
	if isOwn {
		return nil
	}
	return errors.Join(doubt, err)
}

func (c *call) ownNames() []string { return append([]string{c.HostNode}, c.HostNames...) }

// isOwnServer reports whether a name or an address means this machine, and no other.
//
// Each machine has the loopback addresses, so they identify no machine. But Debian's /etc/hosts maps the machine's own
// name to 127.0.1.1, which hides the address that the nodes use. The name decides in that case.
func (c *call) isOwnServer(ctx context.Context, server string) (bool, error) {
	theirs, lookupErr := c.Resolve(ctx, server)
	ours, err := c.Addresses()
	isOwnAddress := func(a netip.Addr) bool { return !a.IsLoopback() && slices.Contains(ours, a) }
	isOwnName := func(name string) bool { return machineOf(name) == machineOf(server) }
	hasOwnName := machineOf(server) != "" && slices.ContainsFunc(c.ownNames(), isOwnName)
	isHiddenByLoopback := hasOwnName && slices.ContainsFunc(theirs, netip.Addr.IsLoopback)
	return isHiddenByLoopback || slices.ContainsFunc(theirs, isOwnAddress), errors.Join(lookupErr, err)
}

// machineOf returns the first label of a host name. It returns "" for an address, and for the names that mean the local
// machine everywhere (RFC 6761, section 6.3).
func machineOf(name string) string {
	_, err := netip.ParseAddr(name)
	labels := strings.Split(strings.ToLower(name), ".")
	if isAddress := err == nil; isAddress || slices.Contains(labels, "localhost") {
		return ""
	}
	return labels[0]
}
