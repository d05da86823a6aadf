package check

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Directories checks that the directory servers answer, and that the hosts of each pool have
// the same settings. The arguments are the results of client.QueryDirectories. Call Directories
// before the chroot into the host's root directory, and before Run.
func (c *Checker) Directories(answers []directory.Answer, err error) []Finding {
	if err != nil {
		return []Finding{fail("directory", "run this command as root, or let this machine join again", "%v", err)}
	}
	c.locations = directory.Locate(nil, answers)
	var list []Finding
	hosts := map[string][]directory.Report{} // by pool
	if c.cfg.HasMovablePools() {
		master, _ := chap.ReadKey(c.host.path(c.cfg.MasterKeyFile)) // Keys reports the error
		for _, p := range c.cfg.Pools {
			hosts[p.Name] = []directory.Report{{Host: "this host", Identity: c.cfg.Identity(p, master)}}
		}
	}
	for _, a := range answers {
		if a.Err != nil {
			list = append(list, warn("directory "+a.Server, "start Tarn there, and check the firewall and `tarn machines list`", "%v", a.Err))
			continue
		}
		list = append(list, ok("directory "+a.Server, "answers; subscribers: %d", len(a.Subscribers)))
		for _, r := range a.Reports {
			hosts[r.Pool] = append(hosts[r.Pool], r)
		}
	}
	if c.cfg.Mode == config.Node {
		return append(list, c.followedPools(answers, hosts)...)
	}
	for _, pool := range slices.Sorted(maps.Keys(hosts)) {
		list = append(list, c.sameHosts(pool, hosts[pool]))
	}
	return list
}

const hostIDAdvice = "run `zgenhostid -f` on the host that does not have the pool, and remove any spl_hostid option there"

// mayHaveOwnDisks reports whether a host replicates, which needs no host ID. Such a host does not compare its parent.
func mayHaveOwnDisks(r directory.Report) bool { return r.Identity["parent"] == "" && !r.HasFailover }

// sameHosts checks that a pool can move between the hosts that report it. There must be at
// least two hosts, with equal settings and different host IDs. Only one may serve the pool.
func (c *Checker) sameHosts(pool string, reports []directory.Report) Finding {
	what := "hosts of pool " + pool
	var differences, names []string
	var sameID string
	first := map[string]directory.Report{} // the first report that has each setting
	for _, r := range reports {
		if l := c.locations[r.Key]; l.Status == directory.Conflict {
			return fail(what, "run `zpool export` on all hosts but one", "%s", l.Reason)
		}
		for _, other := range reports {
			if r.HostID != "" && len(r.Addresses) > 0 && r.HostID == other.HostID && r.Key == other.Key && !r.SameHost(other) {
				sameID = fmt.Sprintf("%s and %s have the same hostid %s, so ZFS cannot stop them from importing the pool at the same time", r.Host, other.Host, r.HostID)
				if c.sameHostID = sameID; !mayHaveOwnDisks(r) || !mayHaveOwnDisks(other) {
					return fail(what, hostIDAdvice, "%s", sameID)
				}
			}
		}
		if len(r.Addresses) > 0 {
			names = append(names, r.Host)
		}
		for setting, value := range r.Identity {
			if other, known := first[setting]; !known {
				first[setting] = r
			} else if other.Identity[setting] != value {
				differences = append(differences, fmt.Sprintf("%s is %q on %s, but %q on %s", setting, other.Identity[setting], other.Host, value, r.Host))
			}
		}
	}
	unique := func(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
	switch {
	case len(differences) > 0:
		return fail(what, "copy the settings, the master key and the KMS keys of the host that has the pool to the other hosts, and restart Tarn there", "%s", strings.Join(unique(differences), "; "))
	case sameID != "":
		return warn(what, "if both can reach the same disks, "+hostIDAdvice, "%s", sameID)
	case c.isAloneBehindRouter():
		return ok(what, "`tarn check` in the router compares the hosts")
	case len(unique(names)) < 2:
		return warn(what, "configure the pool on a second host, and start Tarn on both", "fewer than two hosts report the pool, so the pool cannot move")
	}
	return ok(what, "the settings are the same on %s", strings.Join(unique(names), " and "))
}

// absentPool returns the finding for a movable pool that is not imported on this host.
func (c *Checker) absentPool(p config.Pool) (_ Finding, absent bool) {
	if !c.cfg.HasMovablePools() || !c.host.exists("sys/module/zfs") || c.host.exists("proc/spl/kstat/zfs/"+zpoolOf(p)) {
		return Finding{}, false
	}
	for key, l := range c.locations {
		if key.Pool == p.Name && l.Status == directory.Located {
			return ok("pool "+p.Name, "is served by %s; this host stands by", l.Report.Host), true
		}
	}
	advice := c.importAdvice(zpoolOf(p), "run `zpool import "+zpoolOf(p)+"` on one host")
	return warn("pool "+p.Name, advice, "is not imported here, and no other host reports that it serves the pool"), true
}

// movable checks that an imported pool can move safely. The pool should have multihost=on, and
// its CHAP passwords should not be stored only on this host.
func (c *Checker) movable(ctx context.Context, client *zfs.Client, p config.Pool, add func(...Finding)) {
	if !c.cfg.HasMovablePools() {
		return
	}
	if p.CHAP == volume.CHAPSecrets && c.cfg.UsesCredentials() && !c.isAloneBehindRouter() {
		add(warn("move of pool "+p.Name, "set chap: derived, or copy "+filepath.Join(c.cfg.StateDir, "chap")+" to the other host before each import",
			"the passwords of chap: secrets are stored on this host and do not move with the pool"))
	}
	// DRBD already refuses a second writer, and multihost would slow down each failover.
	cluster := c.cluster()
	if !c.isFirstInZpool(p) || cluster != nil && !cluster.SharedDisks {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	what := "multihost of " + zpoolOf(p)
	switch value, err := client.PoolProperty(ctx, p.Parent, "multihost"); {
	case err != nil:
		add(fail(what, "see `zpool get multihost "+zpoolOf(p)+"`", "%v", err))
	case value != "on" && (c.cfg.Replicates() || c.isAloneBehindRouter()) && cluster == nil:
		add(ok(what, "%s, which is safe unless another host can reach the same disks", value))
	case value != "on":
		add(warn(what, "zpool set multihost=on "+zpoolOf(p), "%s, so two hosts can import the pool at once and destroy it", value))
	case c.sameHostID != "":
		add(fail(what, hostIDAdvice, "on, but %s", c.sameHostID))
	default:
		add(ok(what, "on"))
	}
}

// hostID checks that this host has a host ID. ZFS uses the ID to detect that another host has
// imported a pool.
func (c *Checker) hostID() Finding {
	id := directory.HostID(os.DirFS(c.host.root))
	if id == "" {
		return warn("hostid", "run `zgenhostid` to create a random ID", "/etc/hostid contains no ID, so this host cannot import a pool with multihost=on")
	}
	return ok("hostid", "%s; each host needs its own value", id)
}
