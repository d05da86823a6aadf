//go:build guest && long

package backup

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

// TestSegmentsWithFeatures repeats other scenarios with segments.
func TestSegmentsWithFeatures(t *testing.T) {
	commonSettings = withSegments + ", "
	defer func() { commonSettings = "" }()
	for name, test := range map[string]func(*testing.T){
		"Disks": TestDisks, "Trash": TestTrash, "Clones": TestClones, "Rollback": TestRollback, "Drain": TestDrain, "Keys": TestKeys, "Thick": TestThick,
		"FullPool": TestFullPool, "Rebind": TestRebindOfADisk, "Damage": TestDamage, "KilledDaemon": TestKilledDaemon, "KilledRestic": TestKilledRestic,
	} {
		t.Run(name, test)
	}
}

// wantForm backs up a disk, and checks whether it was saved as an image, in full or incrementally.
func (c *claim) wantForm(want string) backup.Row {
	c.Helper()
	b, got := c.backup("run shop/"+c.name, 1)[0], "image"
	if b.Segments.IsIncremental {
		got = "incremental"
	} else if b.HasSegments() {
		got = "full"
	}
	if got != want {
		c.Errorf("the backup of %s is %s, want %s", c.name, got, want)
	}
	return b
}

func (h *host) configure(settings string) {
	h.target.settings = settings
	h.target.configure(h.pool.Dir)
	h.restart()
}

func TestSegmentsByTheManual(t *testing.T) {
	h := newHost(t, segmentStore(t))
	disk := h.create("db", "block", 37*mib)
	for _, form := range []string{"full", "incremental"} { // the first has no segment
		id := disk.wantForm(form).Data
		h.follow(strings.Replace(h.script("backup-rescue.md", "join-the-segments-of-a-disk"), "c41d08aa", id, 1))
		h.wantContent(h.pool.Dir+"/joined/disk.img", h.content(disk.path()))
		check(t, os.RemoveAll(h.pool.Dir+"/joined"), writeAt(disk.path(), 4*mib-9, random(changeBytes)), writeAt(disk.path(), 37*mib-9, random(9)))
	}
	table := h.follow(h.commands("backup-disks.md", "see-what-a-backup-has-cost")...)
	t.Log("\n" + table)
	h.wantText(table, "UPLOADED", "segments", " 9Mi ")
	h.refuses("files list shop/db", "disk")
}

func TestSegmentsFallBack(t *testing.T) {
	h := newHost(t, segmentStore(t))
	h.daemon.Kill()
	check(t, os.WriteFile(h.pool.Dir+"/key", []byte("a passphrase"), 0o600))
	h.sh("zfs", "destroy", "-r", h.pool.Parent())
	h.sh("zfs", "create", "-o", "encryption=on", "-o", "keyformat=passphrase", "-o", "keylocation=file://"+h.pool.Dir+"/key", h.pool.Parent())
	h.restart()
	if sealed := h.create("sealed", "block", 2*mib); new(zfs.Client).CheckEncryptedStreams() != nil {
		h.wantText(h.checkTarget(), "encrypted disks are read whole")
		sealed.wantForm("image")
	} else {
		sealed.wantForm("full")
	}
	h.destroy()

	// This daemon enters the host's root directory as in a container.
	h = newHost(t, segmentStore(t))
	root := t.TempDir()
	h.sh("mount", "--rbind", "/", root)
	t.Cleanup(func() { h.sh("umount", "--lazy", root) })
	t.Cleanup(func() { h.sh("mount", "--make-rslave", root) })
	t.Cleanup(h.destroy)
	h.daemon.Args = append(h.daemon.Args, "--host-root", root)
	h.restart()
	disk := h.create("db", "block", 2*mib)
	disk.wantForm("full")
	content := disk.change()
	disk.wantForm("incremental")

	h.sh("mv", "/dev/fuse", "/dev/fuse.hidden")
	disk.wantBackup(content)
	h.wantText(h.checkTarget(), "saved as images", "/dev/fuse")
	disk.change()
	disk.wantForm("image")
	h.sh("mv", "/dev/fuse.hidden", "/dev/fuse")

	const parameter = "/sys/module/zfs/parameters/zfs_send_corrupt_data"
	check(t, os.WriteFile(parameter, []byte("1"), 0))
	defer func() { check(t, os.WriteFile(parameter, []byte("0"), 0)) }()
	disk.change()
	disk.wantForm("image")
}

// hideChanges moves the bookmark to the disk's present state, and forges a receipt that gives it the data of b.
func (c *claim) hideChanges(b catalog.Backup) {
	snapshot, bookmark := c.dataset()+"@hidden", c.dataset()+"#tarn-backup"
	c.sh("zfs", "snapshot", snapshot)
	c.sh("zfs", "destroy", bookmark)
	c.sh("zfs", "bookmark", snapshot, bookmark)
	b.Serial, b.GUID = b.Serial+1, c.sh("zfs", "get", "-Hpo", "value", "guid", snapshot)
	receipt, err := catalog.Receipt{Backups: []catalog.Backup{b}}.Encode()
	check(c, err, os.WriteFile(c.pool.Dir+"/receipt.json", receipt, 0o600))
	c.follow("restic backup --tag tarn,tarn-receipt receipt.json")
}

func TestSegmentAudit(t *testing.T) {
	// The test begins in January, so that no yearly backup becomes due.
	h, began := newHost(t, segmentStore(t)), time.Now()
	setDate := func(date string) { h.sh("date", "--set", date) }
	defer func() { setDate(fmt.Sprint("@", began.Add(time.Since(began)).Unix())) }()
	setDate("2040-01-05")
	disk := h.create("db", "block", 20*mib)
	disk.wantForm("full")
	for _, offset := range []int64{0, 4 * mib, 8 * mib, 16 * mib} {
		check(t, writeAt(disk.path(), offset, random(changeBytes)))
	}
	disk.wantForm("incremental")
	disk.discard(8*mib, mib)
	disk.wantForm("incremental")
	setDate("2040-02-05")
	if b := disk.wantForm("full"); b.Audits.Last.IsZero() || len(b.Audits.Mismatches) > 0 || b.Transfer.ReadBytes != 12*mib || b.Transfer.UploadedBytes > 10_000 {
		t.Errorf("the clean audit is %+v with %+v", b, b.Transfer)
	}

	disk.change()
	last := disk.wantForm("incremental")
	disk.discard(4*mib, mib)
	check(t, writeAt(disk.path(), 12*mib, random(9)))
	content := disk.change()
	disk.hideChanges(last.Backup)
	setDate("2040-03-10")
	if found := disk.wantForm("full").Audits.Mismatches; len(found) != 1 || found[0].Segments != 3 {
		t.Errorf("the audit has found %+v", found)
	}
	disk.wantBackup(content)
	h.wantText(h.tarn("backup list shop/db"), "suspect")
	h.wantText(h.tarn("backup restore shop/db --as old --at 2040-03-01 --json"), "is suspect")
	for _, view := range []string{"status --json", "check --json"} {
		out, err := h.try(view)
		h.wantText(fmt.Sprint(out, err), "ZFS had not reported")
	}
}

// lap times the backups and the restore of a new disk with 64 MiB of data. Only a thin disk gets a later backup.
func (h *host) lap(name string, size int64, form string, times laps) {
	const dataBytes = 64 * mib
	c := h.create(fmt.Sprint(name, len(times[name+" restore"])), "block", size)
	measure := func(step string, work func() backup.Row) backup.Row {
		h.sh("zpool", "sync", h.pool.Name)
		began, b := time.Now(), work()
		h.sh("zpool", "sync", h.pool.Name)
		times[name+" "+step] = append(times[name+" "+step], time.Since(began).Seconds())
		return b
	}
	// This leaves nothing to the schedule. Without its bookmark, the next backup is like a first one.
	c.wantForm(form)
	h.sh("zfs", "destroy", c.dataset()+"#tarn-backup")
	start := (size - dataBytes) / 2
	want := h.TempDir() + "/want"
	check(h, os.WriteFile(want, random(dataBytes), 0o600))
	h.sh("dd", "if="+want, "of="+c.path(), "bs=1M", fmt.Sprint("seek=", start/mib), "oflag=direct")
	measure("backup", func() backup.Row { return c.wantForm(form) })
	if size > dataBytes {
		const at = 16*mib - 4096 // across two segments
		data := random(mib)
		check(h, writeAt(c.path(), start+at, data), writeAt(want, at, data))
		cost := measure("change", func() backup.Row { return c.wantForm("incremental") }).Transfer
		if h.Logf("%s after a write of 1 MiB: %+v", name, *cost); cost.ReadBytes > 16*mib {
			h.Error("want a read of at most 16 MiB")
		}
	}
	restored := c.from(measure("restore", func() backup.Row { return h.backup("restore --as trial/ shop/"+c.name, 1)[0] }))
	h.follow(fmt.Sprintf("dd if=%s bs=1M skip=%d count=%d iflag=direct status=none | cmp - %s", restored.path(), start/mib, dataBytes/mib, want))
	restored.remove()
	c.remove()
}

// Other work can only add time, so the fastest round of each step counts. With --slow-time, the single round of
// -test.short is enough.
func TestSegmentSpeed(t *testing.T) {
	h, times := newHost(t, segmentStore(t)), laps{}
	for round := 0; round == 0 || round < 3 && !testing.Short(); round++ {
		h.configure(withSegments)
		h.lap("small", 1<<30, "full", times)
		h.lap("large", 1<<40, "full", times)
		h.lap("segments", 64*mib, "full", times)
		h.configure("disks: image")
		h.lap("image", 64*mib, "image", times)
	}
	compare := func(name, base string, limit float64, steps ...string) {
		for _, step := range steps {
			a, b := times[name+" "+step], times[base+" "+step]
			ratio := slices.Min(a) / slices.Min(b)
			if t.Logf("%s: %s %.2f s, %s %.2f s, ratio %.2f", step, name, a, base, b, ratio); ratio > limit {
				t.Errorf("want at most %.1f", limit)
			}
		}
	}
	compare("large", "small", 1.5, "backup", "change", "restore")
	compare("segments", "image", 1.3, "backup", "restore")
}

func TestSegmentsAfterAForcedReceive(t *testing.T) {
	h := newHost(t, segmentStore(t))
	disk, away := h.create("db", "block", 9*mib), h.pool.Name+"/away"
	disk.wantForm("full")
	content := disk.change()
	h.sh("zfs", "snapshot", disk.dataset()+"@a")
	h.sh("zfs", "snapshot", disk.dataset()+"@b")
	data, err := exec.CommandContext(t.Context(), "zfs", "send", "-i", "@a", disk.dataset()+"@b").Output()
	check(t, err)
	h.sh("zfs", "destroy", disk.dataset()+"@b")
	check(t, writeAt(disk.path(), 8*mib, random(changeBytes)))
	disk.wantForm("incremental")

	h.sh("zfs", "rename", disk.dataset(), away)
	receive := exec.CommandContext(t.Context(), "zfs", "receive", "-F", away)
	receive.Stdin = bytes.NewReader(data)
	check(t, receive.Run())
	h.sh("zfs", "rename", away, disk.dataset())
	disk.wantForm("full")
	disk.wantBackup(content)
	disk.change()
	disk.wantForm("incremental")
	h.sh("zfs", "destroy", disk.dataset()+"@a,b")
}
