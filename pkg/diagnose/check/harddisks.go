package check

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// hardDiskAdvice returns warnings if nodes wait for an intent log on hard disks. writers has the
// protocols over which nodes can write to the pool. A slow pool works, so no finding is a failure.
func (c *Checker) hardDiskAdvice(ctx context.Context, p config.Pool, writers map[string]bool) []Finding {
	if len(writers) == 0 || !slices.ContainsFunc(c.host.glob("sys/block/sd*"), c.host.isHardDisk) {
		return nil
	}
	what := "log device of " + p.Name
	listing, err := c.runTool(ctx, "zpool", "list", "-HLPv", zpoolOf(p))
	if err != nil {
		return []Finding{warn(what, "see `zpool status "+zpoolOf(p)+"`", "cannot list the pool's disks: %v", err)}
	}
	devices := devicesByClass(listing)
	if len(devices["logs"]) > 0 || !slices.ContainsFunc(devices[""], c.host.isHardDisk) {
		return nil
	}
	advice := "add SSDs with power-loss protection: zpool add " + zpoolOf(p) + " log mirror DISK1 DISK2"
	if c.cfg.HasMovablePools() {
		advice += "; hosts that share the pool's disks must share these too"
	}
	list := []Finding{warn(what, advice, "missing, so small writes over the network wait for rotating disks")}
	if slices.ContainsFunc(volume.Disk.Protocols(), func(name string) bool { return writers[name] }) && c.host.hasDefaultZvolThreads() {
		list = append(list, warn("zvol threads of "+p.Name, "add a log device, or add `options zfs zvol_threads=256` to /etc/modprobe.d/zfs.conf and reboot",
			"ZFS has its default number, and each write holds a thread until the rotating disks have stored it, so one busy volume delays the others"))
	}
	return list
}

// devicesByClass returns the devices in the output of `zpool list -HLPv`. Ordinary data has the class "".
func devicesByClass(listing string) map[string][]string {
	devices, class := map[string][]string{}, ""
	_, vdevs, _ := strings.Cut(listing, "\n") // the first line has the pool, which may be named like a class
	for word := range strings.FieldsSeq(vdevs) {
		if strings.HasPrefix(word, "/") {
			devices[class] = append(devices[class], word)
		} else if slices.Contains([]string{"dedup", "special", "logs", "cache", "spare"}, word) {
			class = word
		}
	}
	return devices
}

// isHardDisk reports whether a device is on a rotating SATA or SAS disk, directly or through the device mapper.
// It ignores virtio, whose disks claim to rotate whatever stores them. It also ignores DRBD, because a log
// device beside DRBD would be missing after a failover.
func (h host) isHardDisk(device string) bool {
	name := path.Base(device)
	if strings.HasPrefix(name, "dm-") {
		return slices.ContainsFunc(h.glob("sys/block/"+name+"/slaves/*"), h.isHardDisk)
	}
	rotational, err := h.read("sys/block/" + strings.TrimRight(name, "0123456789") + "/queue/rotational")
	return strings.HasPrefix(name, "sd") && err == nil && rotational == "1"
}

// hasDefaultZvolThreads reports whether nobody has chosen a number. The default is 32 in OpenZFS 2.1.
// Later versions show 0, which means one thread for each CPU, but at least 32.
func (h host) hasDefaultZvolThreads() bool {
	threads, err := h.read("sys/module/zfs/parameters/zvol_threads")
	return err == nil && (threads == "0" || threads == "32")
}
