//go:build guest && long

package replica_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// This file has the situations that only real ZFS shows.

// corrupt overwrites a part of some data on the pool's disk.
func (h *host) corrupt(data string) {
	p := h.storage.(realPool)
	p.reimport(func() {
		disk, err := os.OpenFile(filepath.Join(p.pool.Dir(), "disk"), os.O_RDWR, 0)
		h.must(err)
		defer disk.Close()
		chunk := make([]byte, 1<<20)
		for offset := int64(0); ; offset += int64(len(chunk)) {
			_, err := disk.ReadAt(chunk, offset)
			h.must(err)
			if i := bytes.Index(chunk, []byte(data[768<<10:][:32])); i >= 0 {
				_, err = disk.WriteAt([]byte("bad sector"), offset+int64(i))
				h.must(err)
				return
			}
		}
	})
}

func TestBadSectorsOnZFS(t *testing.T) {
	a, b := newRealHosts(t)
	old, live, unsent := noise(), noise(), noise()
	a.create("share")
	a.write("share", old)
	a.snapshot("share@s")
	a.write("share", "small")
	a.sync()
	b.corrupt(old)
	b.wantDamaged("share")
	a.sync()
	b.wantUsable()

	a.write("share", unsent)
	a.corrupt(unsent)
	wantError(t, a.pool.Sync(t.Context()), "the sender cannot read it")
	a.write("share", live)
	a.sync()

	b.corrupt(live)
	b.wantDamaged("share")
	a.must(a.migrate(t.Context(), time.Hour))
	b.wantData("share", live)
}

// See https://github.com/openzfs/zfs/issues/18101.
func TestDeletedLargeBlocksOnZFS(t *testing.T) {
	a, b := newRealHosts(t)
	a.create("share")
	a.set("share", "recordsize=1048576")
	a.write("share", noise()+noise())
	a.storage.(realPool).open(a.child("share"), 0, func(path string) { a.must(os.Remove(path)) })
	a.must(a.migrate(t.Context(), time.Hour))
	b.write("share", "small")
	b.must(b.migrate(t.Context(), time.Hour))
	t.Logf("the way back has sent %+v", b.sent)
	a.wantData("share", "small")
}

func TestLargerSectorsOnZFS(t *testing.T) {
	// ZFS lets a stream exceed a quota by 64 MiB times this parameter.
	const slack = "/sys/module/zfs/parameters/spa_asize_inflation"
	a, b := newRealHosts(t, "-o", "ashift=14")
	before, err := os.ReadFile(slack)
	a.must(err)
	a.create("share")
	a.set("share", "recordsize=4096 refquota=8388608")
	a.sync()
	a.write("share", noise()+noise()+noise())
	room := a.get("share").Bytes("available")
	a.must(os.WriteFile(slack, []byte("0"), 0))
	defer os.WriteFile(slack, before, 0)
	wantError(t, a.pool.Sync(t.Context()), "the next round has a larger quota")
	a.must(a.migrate(t.Context(), time.Hour))
	if got := b.get("share").Bytes("available"); got < room*9/10 || got > room*11/10 {
		t.Errorf("the volume had %d free bytes, and now has %d", room, got)
	}
}

func TestMissingFeatureAndAltrootOnZFS(t *testing.T) {
	dir := t.TempDir()
	a, b := newRealHosts(t, "-o", "feature@large_dnode=disabled", "-R", dir)
	a.create("share")
	a.set("share", "dnodesize=auto mountpoint="+dir+"/own")
	a.storage.(realPool).open(a.child("share"), 0, func(path string) { a.must(os.Mkdir(path+".d", 0o700)) })
	a.must(a.SetAll(t.Context(), a.parent, settings("mountpoint="+dir+"/csi")))
	wantError(t, a.migrate(t.Context(), time.Hour), "lacks the pool feature large_dnode")
	wantError(t, a.pool.Sync(t.Context()), "needs the pool features large_dnode")
	realhost.Sh(t, "zpool", "set", "feature@large_dnode=enabled", "receiver")
	realhost.Sh(t, "zfs", "unmount", "-a") // both pools are on one machine
	a.must(a.pool.Sync(t.Context()))
	a.isOff.Store(true)
	b.must(b.pool.Promote(t.Context()))
	b.wantValues(b.parent, "mountpoint="+dir+"/csi")
	b.wantValues(b.child("share"), "mountpoint="+dir+"/own")
}

func TestHeldSpaceOfAThickDiskOnZFS(t *testing.T) {
	a, _ := newRealHosts(t)
	a.create("disk")
	a.set("disk", "refreservation=auto")
	a.write("disk", strings.Repeat(noise(), 7))
	realhost.Sh(t, "zpool", "sync")
	before := a.get("disk").Bytes("used")
	a.must(a.pool.Sync(t.Context()))
	a.must(a.pool.Measure(t.Context()))
	if got, want := a.pool.Status().HeldBytes, a.get("disk").Bytes("used")-before; got != want || want < 7<<20 {
		t.Errorf("%d bytes count as held, but the round has cost %d", got, want)
	}
}

func TestStackedDevicesOnZFS(t *testing.T) {
	a, b := newRealHosts(t)
	b.configure = func(c *replica.Config) { c.Devices = blockdev.NewZvols(run.New(quiet.Logger())) }
	b.start()
	a.create("disk-lvm", "disk-other")
	a.sync()
	for name, uuid := range map[string]string{"disk-lvm": "LVM-" + strings.Repeat("x", 64), "disk-other": "OTHER-1"} {
		b.storage.(realPool).open(b.child(name), 0, func(device string) {
			realhost.Sh(t, "dmsetup", "create", name, "--uuid", uuid, "--table", "0 8 linear "+device+" 0")
		})
		defer realhost.Run("dmsetup", "remove", name)
		a.remove(name)
	}
	a.must(a.pool.Sync(t.Context()))
	if a.wantConcern("device dm-"); realhost.Run("dmsetup", "info", "disk-lvm") == nil {
		t.Error("the logical volume is still active")
	}
	b.promote()
}
