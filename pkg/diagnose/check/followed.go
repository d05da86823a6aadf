package check

import (
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// followedPools compares a node's list of hosts with the pools that the hosts report.
func (c *Checker) followedPools(answers []directory.Answer, reports map[string][]directory.Report) (list []Finding) {
	listed := c.cfg.Directory.Pools
	pools := slices.Concat(slices.Collect(maps.Keys(listed)), slices.Collect(maps.Keys(reports)))
	slices.Sort(pools)
	for _, pool := range slices.Compact(pools) {
		var unlisted []string
		for _, a := range answers {
			if a.HasPool(pool) && !slices.Contains(listed[pool], a.Server) {
				unlisted = append(unlisted, a.Server)
			}
		}
		if listed[pool] == nil && len(unlisted) == 1 {
			continue // the pool has one host, so its volumes connect directly
		}
		found := c.sameHosts(pool, reports[pool])
		if len(unlisted) > 0 && found.Status != Fail {
			found = warn("hosts of pool "+pool, "list the pool under each of its hosts in hosts",
				"this node would not follow the pool to %s", strings.Join(unlisted, " or "))
		}
		list = append(list, found)
	}
	return list
}
