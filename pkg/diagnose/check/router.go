package check

import (
	"context"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Router checks the hosts and the pools of a router. It replaces Keys, Directories and Run.
func (c *Checker) Router(ctx context.Context, set *hosts.Set) []Finding {
	reader := view.NewReader(set)
	fleet, all, pools := reader.Fleet(ctx), set.Hosts(), set.Pools()
	ofHosts, ofPools := make([][]Finding, len(fleet.Hosts)), make([][]Finding, len(pools))
	var work sync.WaitGroup
	for i, state := range fleet.Hosts {
		h := all[slices.IndexFunc(all, func(h *hosts.Host) bool { return h.Server == state.Server })]
		work.Go(func() { ofHosts[i] = append(routedHost(ctx, h, state, pools), c.hostSettings(h)...) })
	}
	for i, p := range pools {
		work.Go(func() {
			list := func() ([]report.Entry, error) { return reader.PoolInventory(ctx, p) }
			ofPools[i] = []Finding{routedPool(p, fleet, list)}
			if len(p.Hosts) > 1 && !p.IsConflict {
				ofPools[i] = append(ofPools[i], c.sameHosts(p.Name, reportsOf(p, all...)))
			}
		})
	}
	work.Wait()
	return slices.Concat(append(ofHosts, ofPools...)...)
}

// reportsOf returns the reports about a pool from its configured hosts.
func reportsOf(p hosts.Pool, from ...*hosts.Host) (list []directory.Report) {
	for _, h := range from {
		for _, r := range h.Reports {
			if r.Pool == p.Name && slices.Contains(p.Hosts, h.Server) {
				list = append(list, r)
			}
		}
	}
	return list
}

// routedHost returns one finding for a host, followed by its problems.
func routedHost(ctx context.Context, h *hosts.Host, state status.FleetHost, pools []hosts.Pool) []Finding {
	const advice = "run `tarn check` on that host"
	what := "host " + h.Server
	if state.Err != nil {
		return []Finding{fail(what, advice, "%v", state.Err)}
	}
	var request hostRequest
	for _, p := range pools {
		if len(p.Hosts) > 1 && slices.Contains(p.Hosts, h.Server) {
			if request.Servers = append(request.Servers, p.Hosts...); p.Host != nil {
				request.Served = append(request.Served, reportsOf(p, p.Host)...)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, hostProbeTimeout+2*probeGrace)
	defer cancel()
	found, err := runOnHost.Call(ctx, h, request)
	if err != nil {
		return []Finding{fail(what, advice, "cannot run its checks: %v", err)}
	}
	found = AddProblems(append(found, Replication(state.Replicas, nil)...), state.Problems, nil)
	total := len(found)
	found = slices.DeleteFunc(found, func(f Finding) bool { return f.Status == OK })
	for i := range found {
		found[i].Name = what + ": " + found[i].Name
	}
	return append([]Finding{ok(what, "%s answers with version %s, and passes %d of %d checks", h.Name, state.Version, total-len(found), total)}, found...)
}

// hostSettings compares a host with the router, which has the same settings as the nodes.
func (c *Checker) hostSettings(h *hosts.Host) (list []Finding) {
	what := "host " + h.Server + ": settings"
	add := func(f Finding) {
		if !slices.ContainsFunc(list, func(other Finding) bool { return other.Found == f.Found }) {
			list = append(list, f)
		}
	}
	own := c.cfg.Identity(config.Pool{}, nil)
	for _, r := range h.Reports {
		i := slices.IndexFunc(c.cfg.Routing.Pools, func(p config.RoutedPool) bool { return p.Name == r.Pool })
		switch {
		case slices.Contains(c.cfg.RetiredPools, r.Pool):
			add(warn(what, "remove the pool from that host's configuration", "pool %s is retired, so the router reports its volumes as deleted", r.Pool))
		case i < 0 || !slices.Contains(c.cfg.Routing.Pools[i].Hosts, h.Server):
			add(warn(what, "list the pool under this host in hosts", "the router does not use pool %s at this address", r.Pool))
		}
		if !c.cfg.Serves(r.Protocol) {
			add(warn(what, "enable it in `protocols` of the router and the nodes, or disable it on the host", "the host serves %s, but the router does not", r.Protocol))
		}
		for _, key := range []string{"instance", "iqnPrefix"} {
			if r.Identity[key] != own[key] {
				add(fail(what, "use one value on all hosts, routers and nodes", "%s is %q on the host, but %q in the router", key, r.Identity[key], own[key]))
			}
		}
	}
	return list
}

// routedPool checks that a pool is served, and whether a cordoned pool can be retired. list returns the
// pool's current volumes.
func routedPool(p hosts.Pool, fleet status.Fleet, list func() ([]report.Entry, error)) Finding {
	what := "pool " + p.Name
	if p.Err != nil {
		return fail(what, "see `tarn directory`", "%v", p.Err)
	}
	advice := "run `tarn check` on " + p.Host.Name
	sum, found := summaryOf(p.Name, fleet)
	switch {
	case !found:
		return warn(what, "try again in a minute, or "+advice, "is on %s, which has not described it", p.Host.Name)
	case sum.Err != "":
		return fail(what, advice, "%s", sum.Err)
	case sum.Unlisted != "":
		return warn(what, advice, "%s", sum.Unlisted)
	case !p.Cordoned:
		return ok(what, "is served by %s, with %s free", p.Host.Name, volume.Size(sum.AvailableBytes).Rounded())
	}
	snapshots := 0
	for _, n := range sum.Snapshots {
		snapshots += n
	}
	// The summary is from the last reconcile, which can be older than the cordon.
	current, err := list()
	if err != nil {
		return warn(what, advice, "is cordoned, but cannot be listed: %v", err)
	}
	if volumes := max(len(current), sum.Count); volumes+snapshots+sum.Trash.Volumes+sum.Deleted > 0 {
		return ok(what, "is cordoned on %s and still in use (volumes: %d, snapshots: %d, in the trash: %d, deleted but needed: %d)",
			p.Host.Name, volumes, snapshots, sum.Trash.Volumes, sum.Deleted)
	}
	return ok(what, "is cordoned and empty, so it can be retired: move it from hosts to retiredPools")
}

func summaryOf(pool string, fleet status.Fleet) (status.PoolSummary, bool) {
	for _, h := range fleet.Hosts {
		for _, sum := range h.Pools {
			if sum.Name == pool {
				return sum, true
			}
		}
	}
	return status.PoolSummary{}, false
}

// AddRouterProblems is like AddProblems for a router, whose check is incomplete without its daemon.
func AddRouterProblems(list []Finding, problems []status.Problem, err error) []Finding {
	if err != nil {
		return append(list, warn("router", "run this command in the pod of a running router", "the master keys and the placements were not checked: %v", err))
	}
	return AddProblems(list, problems, nil)
}
