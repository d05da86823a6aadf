package check

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"strings"

	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/fitness"
	"github.com/tarn-csi/tarn/pkg/status"
)

// replication checks the settings with which DRBD loses no acknowledged write.
func (c *Checker) replication(ctx context.Context, cluster *ha.Cluster) Finding {
	text, _ := c.host.read(drbd.Layout{Pool: cluster.Pool}.File()[1:]) // drbdadm reports the error
	layout := drbd.Layout{Pool: cluster.Pool, Volumes: cluster.Volumes(), Joined: text == "" || drbd.IsJoined(text)}
	var found Finding
	for _, minors := range layout.Groups() {
		if found = c.resource(ctx, layout.Args("dump", layout.Resource(minors[0]))); Worst([]Finding{found}) != OK {
			break
		}
	}
	return found
}

func (c *Checker) resource(ctx context.Context, dump []string) Finding {
	const what = "ha replication"
	settings, err := c.output(ctx, "drbdadm", dump...)
	switch {
	case err != nil:
		return fail(what, repeatSetup, "%v", err)
	case find(`^\s*protocol\s+(\w);`, settings) != "C":
		return fail(what, repeatSetup, "DRBD does not use protocol C, so a failover loses acknowledged writes")
	case find(`^\s*fencing\s+(\S+);`, settings) != "resource-and-stonith" || find(`^\s*fence-peer\s+(\S)`, settings) == "":
		return fail(what, repeatSetup, "DRBD lacks `fencing resource-and-stonith` or its handler, so a stale copy can become active")
	case find(`^\s*(allow-two-primaries)(\s+yes)?;`, settings) != "":
		return fail(what, repeatSetup, "DRBD allows two primaries, so both hosts can import the pool")
	}
	return ok(what, "synchronous, and I/O waits until a lost host is fenced")
}

// caches only warns, because a running cluster must keep passing the check.
func (c *Checker) caches(cluster *ha.Cluster) Finding {
	const what = "ha caches"
	name, readErr := c.host.read("proc/sys/kernel/hostname")
	self, _, err := cluster.Pair(name)
	if err := errors.Join(readErr, err); err != nil {
		return warn(what, repeatSetup, "%v", err)
	}
	if list := fitness.VolatileCaches(self, c.checkCache); len(list) > 0 {
		return warn(what, fitness.CacheAdvice, "%v", list[0])
	}
	if self.ProtectedCache {
		return ok(what, "declared as protected")
	}
	return ok(what, "the disks report no volatile write cache")
}

// copies checks that both copies of the pool are current.
func (c *Checker) copies(cluster *ha.Cluster) Finding {
	const what = "ha copies"
	name, err := c.host.read("proc/sys/kernel/hostname")
	if err != nil {
		return fail(what, "mount /proc", "%v", err)
	}
	state, err := cluster.State(os.DirFS(c.host.root), name)
	if err != nil {
		return fail(what, repeatSetup, "%v", err)
	}
	if err := ha.CheckImport(os.DirFS(c.host.root), cluster.Pool, cluster.Volumes()); err != nil {
		return fail(what, "never import the pool yourself", "%v", err)
	}
	found, r := state.DescribeCopies(), state.ExamineCopies()
	switch volumes, err := drbd.Read(os.DirFS(c.host.root), cluster.Volumes()); {
	case err == nil && volumes.IsStandAlone():
		return fail(what, "look for `Split-Brain` in `dmesg`, and follow docs/high-availability.md", "DRBD has stopped connecting; %s", found)
	case r.Reason != "":
		return ofProblem(r.Problem, r.Reason == status.PoolWaits)
	}
	return ok(what, "%s", found)
}

// bootImport checks that only Pacemaker imports the pool. A boot would also find the pool on the disks
// below DRBD, and write to one copy alone.
func (c *Checker) bootImport(pool string) Finding {
	const what = "ha boot"
	// The cache file is a list in XDR, which precedes each string with its length.
	entry := string(binary.BigEndian.AppendUint32(nil, uint32(len(pool)))) + pool
	if cache, err := os.ReadFile(c.host.path("etc/zfs/zpool.cache")); err == nil && strings.Contains(string(cache), entry) {
		return fail(what, "run `zpool set cachefile=none "+pool+"` while this host has the pool, or else remove /etc/zfs/zpool.cache",
			"pool %s is in /etc/zfs/zpool.cache, so the next boot would import it", pool)
	}
	for _, unit := range []string{"zfs-import-scan.service", "zfs-import@" + pool + ".service"} {
		if len(c.host.glob("etc/systemd/system/*.wants/"+unit)) > 0 {
			return fail(what, "systemctl disable "+unit, "%s would import pool %s at the next boot", unit, pool)
		}
	}
	return ok(what, "only Pacemaker imports pool %s", pool)
}
