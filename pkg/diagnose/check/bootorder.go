package check

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

const (
	nfsUnit      = "nfs-server.service"
	zfsMountUnit = "zfs-mount.service"
)

// bootOrder checks that systemd imports and mounts the pools before it starts the NFS
// server. If the server starts first, clients get errors for files that exist.
func (c *Checker) bootOrder() Finding {
	const what = "boot order"
	if !c.host.exists("run/systemd/system") {
		return ok(what, "not checked without systemd; pools must be imported and mounted before the NFS server starts")
	}
	u := c.readUnits()
	switch {
	case !u.exists(nfsUnit):
		return fail(what, c.host.distribution().Install("exportfs"), "there is no %s", nfsUnit)
	case !u.exists(zfsMountUnit):
		return fail(what, c.host.distribution().Install("zfs"), "there is no %s", zfsMountUnit)
	case !c.mountsAtBoot(u):
		return warn(what, "systemctl enable "+zfsMountUnit+" zfs.target", "%s is not enabled: no pool is mounted at boot", zfsMountUnit)
	case !u.isEnabled("zfs-import-cache.service") && !u.isEnabled("zfs-import-scan.service"):
		return warn(what, "systemctl enable zfs-import-cache.service zfs-import.target", "no pool is imported at boot")
	case !u.isOrderedAfter(nfsUnit, zfsMountUnit):
		return fail(what, "systemctl edit "+nfsUnit+", and add After="+zfsMountUnit+" below [Unit]",
			"%s may start before %s", nfsUnit, zfsMountUnit)
	}
	return ok(what, "%s is ordered after %s", nfsUnit, zfsMountUnit)
}

// mountsAtBoot reports whether zfs-mount.service or zfs-mount-generator(8) mounts datasets
// at boot.
func (c *Checker) mountsAtBoot(u units) bool {
	if u.isEnabled(zfsMountUnit) {
		return true
	}
	for _, list := range c.host.glob("etc/zfs/zfs-list.cache/*") {
		if text, err := c.host.read(list); err == nil && strings.TrimSpace(text) != "" {
			return true
		}
	}
	return false
}

// clockTolerance is the allowed difference between two kernel clocks, in seconds.
const clockTolerance = 1

// serverBeforePool returns a warning if the NFS server started before the pool was imported,
// and "" otherwise. Clients that connected before the import got errors, and those errors
// persist. There is no warning if the parent dataset was created after the server started,
// because no client can have been affected.
func (c *Checker) serverBeforePool(parent zfs.Dataset) string {
	pool, _, _ := strings.Cut(parent.Name, "/")
	threads := c.host.processes("nfsd")
	imported, known := c.importTime(pool)
	boot, err := c.bootTime()
	if len(threads) == 0 || !known || err != nil {
		return ""
	}
	started := threads[0].start
	if imported <= started+clockTolerance || float64(parent.Bytes("creation")) >= boot+started {
		return ""
	}
	return fmt.Sprintf("the NFS server was started %.0f s before pool %s was imported", imported-started, pool)
}

// importTime returns when a pool was imported, in seconds since boot. ZFS creates the pool's
// kstat files during the import, so importTime uses their creation time. That time is on the
// first line of the file, in nanoseconds (kstat_seq_show_headers in
// module/os/linux/spl/spl-kstat.c).
func (c *Checker) importTime(pool string) (float64, bool) {
	for _, name := range []string{"iostats", "dmu_tx_assign"} {
		text, err := c.host.read("proc/spl/kstat/zfs/" + pool + "/" + name)
		if err != nil {
			continue
		}
		line, _, _ := strings.Cut(text, "\n")
		fields := strings.Fields(line)
		if len(fields) != 7 {
			continue
		}
		if ns, err := strconv.ParseInt(fields[5], 10, 64); err == nil {
			return float64(ns) / 1e9, true
		}
	}
	return 0, false
}

// bootTime returns the boot time in seconds since the epoch (proc_stat(5)).
func (c *Checker) bootTime() (float64, error) {
	stat, err := c.host.read("proc/stat")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(stat) {
		if text, found := strings.CutPrefix(line, "btime "); found {
			return strconv.ParseFloat(strings.TrimSpace(text), 64)
		}
	}
	return 0, fmt.Errorf("/proc/stat has no btime")
}
