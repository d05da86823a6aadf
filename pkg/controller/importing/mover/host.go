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

// isOwnServer reports whether a name or an address leads to this machine. Debian's /etc/hosts maps the machine's own
// name to 127.0.1.1, which no interface has, so the name decides in that case.
func (c *call) isOwnServer(ctx context.Context, server string) (bool, error) {
	theirs, lookupErr := c.Resolve(ctx, server)
	ours, err := c.Addresses()
	hasOwnAddress := slices.ContainsFunc(theirs, func(a netip.Addr) bool { return slices.Contains(ours, a) })
	hasOwnName := slices.ContainsFunc(c.ownNames(), func(name string) bool { return firstLabel(name) == firstLabel(server) })
	isHiddenByLoopback := hasOwnName && slices.ContainsFunc(theirs, netip.Addr.IsLoopback)
	return hasOwnAddress || isHiddenByLoopback, errors.Join(lookupErr, err)
}

func firstLabel(name string) string {
	label, _, _ := strings.Cut(strings.ToLower(name), ".")
	return label
}
