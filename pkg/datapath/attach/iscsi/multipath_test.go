package iscsi

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

const udevRecord = "udev/data/b8:176"

// The clock of synctest stands still while a fake tool runs. A delayed event in
// these tests therefore happens only after the attacher has begun to wait for it.

func TestMultipathMapIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.serve(map[string]server{testPortal: open()})
		w.set("udev/control", "")
		w.add("proc/net/unix", multipathdSocket)
		a := w.attacher(io.Discard)
		time.AfterFunc(100*time.Millisecond, func() { w.set(udevRecord, "S:disk/by-id/x\nE:DM_MULTIPATH_DEVICE_PATH=1\n") })
		time.AfterFunc(300*time.Millisecond, func() { w.dm(3, "mpatha", "mpath-3600", "sdbb") })
		d, err := a.Attach(ctx, testTarget(), nil)
		if err != nil || d.Path != w.path("dev/dm-3") || d.Major != 253 || d.Minor != 3 {
			t.Errorf("%+v, %v", d, err)
		}
		if found, ok, err := a.Find(ctx, testTarget()); err != nil || !ok || found != d {
			t.Errorf("Find: %+v, %v, %v", found, ok, err)
		}
	})
}

func TestDiskIsUsedWhenMultipathDoesNotClaimIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.serve(map[string]server{testPortal: open()})
		w.set("udev/control", "")
		w.set(udevRecord, "E:DM_MULTIPATH_DEVICE_PATH=2\n") // "maybe", until it has waited for a second path
		time.AfterFunc(200*time.Millisecond, func() { w.set(udevRecord, "E:DM_MULTIPATH_DEVICE_PATH=0\n") })
		d, err := w.attacher(io.Discard).Attach(ctx, testTarget(), nil)
		if err != nil || d.Path != w.path("dev/sdbb") {
			t.Errorf("%+v, %v", d, err)
		}
	})
}

func TestAttachWaitsUntilTheDiskIsUsable(t *testing.T) {
	const (
		eventAt, timeout = time.Second, 10 * time.Second
		stat             = "sys/block/sdbb/stat"
	)
	read := func(w world) { w.set(stat, "       1        0        8        2\n") }
	handled := func(w world) { w.set(udevRecord, "") }
	for name, c := range map[string]struct {
		sockets string
		event   func(world)
		want    time.Duration
	}{
		"the kernel reads the disk":          {"", read, eventAt},
		"the kernel keeps no statistics":     {"", handled, eventAt},
		"nothing happens":                    {"", func(world) {}, timeout},
		"multipathd runs, and udev is stuck": {multipathdSocket, read, timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.serve(map[string]server{testPortal: open()})
			w.set("udev/control", "")
			w.add("proc/net/unix", c.sockets)
			a := w.attacher(io.Discard)
			a.deviceTimeout = timeout
			time.AfterFunc(eventAt, func() { c.event(w) })
			start := time.Now()
			d, err := a.Attach(ctx, testTarget(), nil)
			if waited := time.Since(start); err != nil || d.Path != w.path("dev/sdbb") || waited < c.want || waited > c.want+lastInterval {
				t.Errorf("%s: %+v, %v after %s, want %s", name, d, err, waited, c.want)
			}
		})
	}
}

const multipathdSocket = "0: 2 @/org/kernel/linux/storage/multipathd\n"

// The first udev event for a new disk marks it as not a multipath member.
func TestMultipathdOverridesUdevRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.serve(map[string]server{testPortal: open()})
		w.set("udev/control", "")
		w.set(udevRecord, "E:DM_MULTIPATH_DEVICE_PATH=0\n")
		w.add("proc/net/unix", multipathdSocket)
		w.set("paths", "sda mpatha\nsdbbb mpathb\n")
		a := w.attacher(io.Discard)
		a.unlistedTimeout = time.Minute
		time.AfterFunc(100*time.Millisecond, func() { w.add("paths", "sdbb mpathc") })
		time.AfterFunc(300*time.Millisecond, func() { w.dm(3, "mpathc", "mpath-3600", "sdbb") })
		d, err := a.Attach(ctx, testTarget(), nil)
		if err != nil || d.Path != w.path("dev/dm-3") {
			t.Errorf("%+v, %v", d, err)
		}
	})
}

func TestDiskIsUsedWhenMultipathdLeavesIt(t *testing.T) {
	for name, paths := range map[string]string{"orphan": "sdbb [orphan]\n", "blacklisted": "sda mpatha\n"} {
		w := newWorld(t)
		w.serve(map[string]server{testPortal: open()})
		w.set("udev/control", "")
		w.set(udevRecord, "E:DM_MULTIPATH_DEVICE_PATH=0\n")
		w.add("proc/net/unix", multipathdSocket)
		w.set("paths", paths)
		a := w.attacher(io.Discard)
		a.deviceTimeout = time.Minute
		d, err := a.Attach(ctx, testTarget(), nil)
		if err != nil || d.Path != w.path("dev/sdbb") {
			t.Errorf("%s: %+v, %v", name, d, err)
		}
	}
}

func TestBusyMapRemovalIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, mode := range []string{"in use", "busy", "delegated"} {
			w, a := attached(t)
			w.dm(3, "mpatha", "mpath-3600", "sdbb")
			w.set("multipath.mode", mode)
			a.busyTimeout = 10 * time.Second
			time.AfterFunc(200*time.Millisecond, func() { w.set("multipath.mode", "") })
			if err := a.Detach(ctx, testTarget()); err != nil {
				t.Errorf("%s: %v", mode, err)
			}
			w.nothingLeft(t, "map "+mode)
		}
	})
}

func TestClaimWithoutMapIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.serve(map[string]server{testPortal: open()})
		w.set("udev/control", "")
		w.set(udevRecord, "E:DM_MULTIPATH_DEVICE_PATH=1\n")
		a := w.attacher(io.Discard)
		mounted(a)
		a.deviceTimeout = 300 * time.Millisecond
		if _, err := a.Attach(ctx, testTarget(), nil); fault.Kind(err) != fault.Unavailable || !strings.Contains(err.Error(), "multipathd") {
			t.Error(err)
		}
		w.nothingLeft(t, "claim without map")
	})
}

func TestMapThatJoinsAnotherVolumeIsRefused(t *testing.T) {
	w := newWorld(t)
	a := w.attacher(io.Discard)
	w.open(testIQN, testInitiator, open())
	other := open()
	other.Serial = testSerial[:25] + "fffffff" // same multipath ID
	w.open("iqn.2026-01.io.example:other", testInitiator, other)
	w.dm(3, "mpatha", "mpath-3600", "sdbb", "sdcb")
	if _, err := a.Attach(ctx, testTarget(), nil); fault.Kind(err) != fault.Precondition || !strings.Contains(err.Error(), "contains disk") {
		t.Error(err)
	}
}
