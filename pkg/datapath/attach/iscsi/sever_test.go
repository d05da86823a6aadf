package iscsi

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

func TestSeverLogsOutAMountedDisk(t *testing.T) {
	for mode, wantError := range map[string]bool{"": false, "fail": true} {
		w, a := attached(t)
		w.dm(3, "mpatha", "mpath-3600", "sdbb")
		mounted(a, mount.Info{Target: "/g", FSType: "ext4", Major: 253, Minor: 3})
		w.set("multipathd.mode", mode)
		if err := a.Sever(ctx, testTarget()); (err != nil) != wantError {
			t.Errorf("multipathd answers %q: got error %v", mode, err)
		}
		if len(w.sessionsLeft()) > 0 || len(w.calls("disablequeueing map mpatha")) != 1 {
			t.Errorf("multipathd answers %q: sessions %v are left after\n%s", mode, w.sessionsLeft(), w.get("calls"))
		}
	}
}

func TestSeverEndsASessionWhoseLogoutIscsidRefuses(t *testing.T) {
	for _, mode := range []string{"restarted", "another logout"} {
		w, a := attached(t)
		w.set("logout.mode", mode)
		if err := a.Sever(ctx, testTarget()); err != nil || len(w.sessionsLeft()) > 0 {
			t.Errorf("%s: got error %v, and the sessions %v are left", mode, err, w.sessionsLeft())
		}
	}
}

func TestDetachRemovesOnlyItsOwnEmptyMap(t *testing.T) {
	w := newWorld(t)
	a := w.attacher(io.Discard)
	mounted(a)
	w.mkdir("sys/block/" + w.dm(2, "other", "mpath-36001405"+testSerial[1:26]) + "/slaves")
	w.mkdir("sys/block/" + w.dm(3, "own", "mpath-36001405"+testSerial[:25]) + "/slaves")
	if err := a.Detach(ctx, testTarget()); err != nil {
		t.Fatal(err)
	}
	if len(w.calls("multipath -f own")) != 1 || len(w.calls("multipath -f other")) != 0 {
		t.Errorf("the calls were\n%s", w.get("calls"))
	}
}

// A map that multipathd has built over a single path would send the writes of its old users through the new session.
func TestNoLoginWhileTheMapOfAnEarlierSessionIsMounted(t *testing.T) {
	w := newWorld(t)
	w.serve(map[string]server{testPortal: open()})
	a := w.attacher(io.Discard)
	w.mkdir("sys/block/" + w.dm(3, "own", "mpath-36001405"+testSerial[:25]) + "/slaves")
	mounted(a, mount.Info{Target: "/g", FSType: "ext4", Major: 253, Minor: 3})
	if _, err := a.Attach(ctx, testTarget(), nil); !errors.Is(err, fault.Unavailable) || len(w.calls("--login")) > 0 {
		t.Fatalf("got error %v after\n%s", err, w.get("calls"))
	}
	mounted(a)
	if _, err := a.Attach(ctx, testTarget(), nil); err != nil {
		t.Fatal(err)
	}
	if before, _, _ := strings.Cut(w.get("calls"), "--login"); !strings.Contains(before, "multipath -f own") {
		t.Errorf("the unused map was not removed before the login:\n%s", w.get("calls"))
	}
}

func TestDetachEndsTheLogicalVolumesOfASeveredMap(t *testing.T) {
	w := newWorld(t)
	a := w.attacher(io.Discard)
	mounted(a)
	own := w.dm(3, "own", "mpath-36001405"+testSerial[:25])
	w.mkdir("sys/block/" + own + "/slaves")
	w.dm(8, "vg-lv", "LVM-def", own)
	if err := a.Detach(ctx, testTarget()); err != nil || len(w.calls("dmsetup")) != 1 || len(w.calls("multipath -f own")) != 1 {
		t.Errorf("got error %v after\n%s", err, w.get("calls"))
	}
}
