package check

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// pool checks the ZFS pool, the parent dataset, the encryption keys and the exports. It
// stops early if the pool or the parent is unavailable.
func (c *Checker) pool(ctx context.Context, p config.Pool, add func(...Finding)) {
	if finding, absent := c.absentPool(p); absent {
		add(finding)
		return
	}
	state := c.poolState(zpoolOf(p))
	if c.isFirstInZpool(p) {
		add(state)
	}
	if state.Status == Fail {
		return // zfs commands would hang or repeat the error
	}
	client, err := zfs.New(c.run, c.cfg.OperationTimeout)
	if err != nil {
		add(fail("parent "+p.Parent, "run it again", "%v", err))
		return
	}
	parent, err := c.readParent(ctx, client, p.Parent)
	if finding, isStandby := c.standbyParent(p, parent, err); isStandby {
		add(finding)
		return
	}
	add(c.parent(p, parent, err))
	if err != nil {
		return
	}
	add(c.inheritedProperties(parent)...)
	add(c.encryption(ctx, client, p, parent))
	c.movable(ctx, client, p, add)
	c.exports(ctx, client, p, parent, add)
}

// zpoolOf returns the name of the ZFS pool that contains p.
func zpoolOf(p config.Pool) string {
	return zfs.PoolOf(p.Parent)
}

// isFirstInZpool reports whether no earlier entry in the configuration uses the same ZFS
// pool as p.
func (c *Checker) isFirstInZpool(p config.Pool) bool {
	i := slices.IndexFunc(c.cfg.Pools, func(other config.Pool) bool { return zpoolOf(other) == zpoolOf(p) })
	return i < 0 || c.cfg.Pools[i].Name == p.Name
}

// importAdvice returns manual, unless Pacemaker manages the ZFS pool or ha.yaml is unreadable.
func (c *Checker) importAdvice(zpool, manual string) string {
	if cluster, err := ha.Read(c.host.path(ha.File)); err != nil || cluster != nil && cluster.Pool == zpool {
		return "see `tarn ha status`, and never import the pool yourself"
	}
	return manual
}

// poolState reads a pool's state from /proc. It avoids the zpool command, which can hang if
// the pool is unresponsive.
func (c *Checker) poolState(name string) Finding {
	what := "pool " + name
	if !c.host.exists("sys/module/zfs") {
		return fail(what, "load the module first", "cannot be checked without the ZFS module")
	}
	state, err := c.host.read("proc/spl/kstat/zfs/" + name + "/state")
	switch {
	case err != nil:
		return fail(what, c.importAdvice(name, "zpool import "+name), "is not imported")
	case state == "ONLINE":
		return ok(what, "%s", state)
	case state == "DEGRADED":
		return warn(what, "zpool status "+name, "%s", state)
	case state == "SUSPENDED":
		return fail(what, "reconnect its disks, then run zpool clear "+name, "%s: all I/O is blocked", state)
	}
	return fail(what, "zpool status "+name, "%s", state)
}

func (c *Checker) readParent(ctx context.Context, client *zfs.Client, parent string) (zfs.Dataset, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return client.Get(ctx, parent)
}

// parent checks the dataset under which volumes are created. d and err are the results of
// readParent.
func (c *Checker) parent(p config.Pool, d zfs.Dataset, err error) Finding {
	what := "parent " + p.Parent
	owner, marked := d.Own(volume.PropDriver)
	dir, _ := d.Value("mountpoint")
	switch {
	case isTimeout(err):
		return fail(what, "see `zpool status` and `dmesg`", "ZFS does not answer: %v", err)
	case errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrNoParent):
		return fail(what, "zfs create "+p.Parent, "does not exist")
	case err != nil:
		return fail(what, "see `zfs get all "+p.Parent+"`", "%v", err)
	case d.Type() != zfs.Filesystem:
		return fail(what, "use a filesystem as parent", "is a zvol")
	case marked && owner != c.cfg.DriverName:
		return fail(what, "use another parent, or --driver-name "+owner, "belongs to driver %q, not to %q", owner, c.cfg.DriverName)
	case c.cfg.Serves(volume.NFS) && !strings.HasPrefix(dir, "/"):
		return fail(what, "zfs set mountpoint=/PATH "+p.Parent, "has mountpoint %q, so nothing below it can be exported over NFS", dir)
	case c.cfg.Serves(volume.NFS) && !volume.ValidShare(dir):
		return fail(what, "zfs set mountpoint=/PATH "+p.Parent+", without blanks, colons, commas and quotes", "has mountpoint %q, and nodes cannot mount such a path over NFS", dir)
	case !marked:
		return ok(what, "exists; the first start of tarn serve marks it as owned by driver %s", c.cfg.DriverName)
	}
	return ok(what, "exists, owned by driver %s", owner)
}
