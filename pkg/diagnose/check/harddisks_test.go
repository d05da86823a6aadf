package check

import (
	"errors"
	"strings"
	"testing"
)

func TestHardDisksGetAdviceOnlyWhereItHelps(t *testing.T) {
	const log, both = "log device of tank", "log device of tank, zvol threads of tank"
	disk, share := volumeText("a", uuidA, "iscsi", true), volumeText("a", uuidA, "nfs", true)
	for name, test := range map[string]struct{ vdevs, volumes, threads, want string }{
		"a disk":               {"mirror-0 /dev/sda1 /dev/sdb1", disk, "32", both},
		"a newer ZFS":          {"/dev/sda", disk, "0", both},
		"LUKS":                 {"/dev/dm-0", disk, "32", both},
		"a cache is not a log": {"/dev/sda1 cache /dev/sdb1", disk, "32", both},
		"chosen threads":       {"/dev/sda1", disk, "64", log},
		"only NFS":             {"/dev/sda1", share, "32", log},
		"a log":                {"/dev/sda1 logs /dev/sdb1", disk, "32", ""},
		"a rotating spare":     {"/dev/sdb1 spare /dev/sda1", disk, "32", ""},
		"virtio":               {"/dev/vda1", disk, "32", ""},
		"DRBD":                 {"/dev/drbd0", disk, "32", ""},
		"no publication":       {"/dev/sda1", volumeText("a", uuidA, "iscsi", false), "32", ""},
		"only a reader":        {"/dev/sda1", strings.Replace(disk, `"readonly":false`, `"readonly":true`, 1), "32", ""},
	} {
		t.Run(name, func(t *testing.T) {
			tl := healthy(test.volumes)
			tl["zpool list -HLPv tank"] = toolResult{out: strings.ReplaceAll("tank "+test.vdevs+" ", " ", "\t1G\t-\tONLINE\n\t")}
			c := newTestChecker(t, storageFiles.with(files{
				"sys/block/sda/queue/rotational": "1", "sys/block/sdb/queue/rotational": "0", "sys/block/vda/queue/rotational": "1",
				"sys/block/dm-0/slaves/sda2": "", "sys/block/drbd0/slaves/sda2": "", "sys/module/zfs/parameters/zvol_threads": test.threads,
			}), tl)
			c.exported = map[string]statusReader{"nfs": seen{}, "iscsi": seen{}}
			var names []string
			for _, f := range look1(c) {
				if strings.Contains(both, f.Name) {
					want(t, f, Warn)
					names = append(names, f.Name)
				}
			}
			if got := strings.Join(names, ", "); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestUnreadableDisksKeepTheExitStatus(t *testing.T) {
	c := newTestChecker(t, files{"sys/block/sda/queue/rotational": "1"}, tools{"zpool": {err: errors.New("broken")}})
	want(t, named(t, c.hardDiskAdvice(t.Context(), c.cfg.Pools[0], map[string]bool{"nfs": true}), "log device of tank"), Warn, "broken")
}
