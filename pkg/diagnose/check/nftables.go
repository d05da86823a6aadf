package check

import (
	"context"
	"errors"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs/forward"
)

// nftables checks for the kernel modules that forward NFS mounts to a pool's current host.
func (c *Checker) nftables() Finding {
	const what = "nftables"
	var missing []string
	for _, name := range []string{"nf_tables", "nft_nat", "nft_chain_nat", "nf_conntrack_netlink"} {
		if c.module(what, name).Status != OK {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return fail(what, c.host.distribution().Module(missing[0])+", and then restart the pods that use NFS volumes",
			"the kernel lacks %s, so NFS volumes are mounted directly and cannot follow their pool", strings.Join(missing, ", "))
	}
	return ok(what, "the modules that forward NFS mounts are available")
}

// forwarding tests the forwarding rules of the pools that this node has mounted since it booted.
func (c *Checker) forwarding(ctx context.Context, add func(...Finding)) {
	add(forwardingFinding(forward.Probe(ctx, c.cfg.DriverName)))
}

func forwardingFinding(tested int, err error) Finding {
	const what = "nfs forwarding"
	switch {
	case errors.Is(err, unix.EPERM):
		return warn(what, "run it again with sudo", "not tested: %v", err)
	case err != nil:
		return fail(what, "correct the setting, and then restart the pods that use NFS volumes", "%v", err)
	case tested == 0:
		return ok(what, "not tested, because no NFS volume has been mounted yet")
	}
	return ok(what, "no routing or firewall rule blocks it; pools: %d", tested)
}
