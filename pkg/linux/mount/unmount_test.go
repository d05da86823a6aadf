package mount

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

func TestUnmountOfNothingIsASuccess(t *testing.T) {
	w := newFakeTools(t)
	m := w.mounter(io.Discard)
	for range 2 {
		if err := m.Unmount(ctx, "/no/such/place"); err != nil {
			t.Error(err)
		}
	}
	if w.get("calls") != "" {
		t.Errorf("started %s", w.get("calls"))
	}
}

func TestUnmountThatLiesIsAnError(t *testing.T) {
	w := newFakeTools(t)
	m := w.mounter(io.Discard)
	target := t.TempDir()
	if err := os.WriteFile(target+"/keep.txt", []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	w.add("mountinfo", "40 1 8:16 / "+target+" rw - ext4 /dev/sdb rw")
	w.set("umount.mode", "lie")
	if err := m.Unmount(ctx, target); !errors.Is(err, fault.Unavailable) {
		t.Errorf("still mounted: %v", err)
	}
	w.set("umount.mode", "")
	if err := m.Unmount(ctx, target); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(target + "/keep.txt"); err != nil {
		t.Errorf("unmount removed something: %v", err)
	}
}

func TestUnmountRemovesStackedMounts(t *testing.T) {
	w := newFakeTools(t)
	m := w.mounter(io.Discard)
	before := w.get("mountinfo")
	for _, id := range []string{"40", "41", "42"} {
		w.add("mountinfo", id+" 1 8:16 / /t rw - ext4 /dev/sdb rw")
	}
	if err := m.Unmount(ctx, "/t"); err != nil {
		t.Error(err)
	}
	if got := w.get("mountinfo"); got != before {
		t.Errorf("left over: %s", got)
	}
}

func TestUnmountOfABusyMount(t *testing.T) {
	for _, fsType := range []string{"ext4", "nfs4"} {
		w := newFakeTools(t)
		w.add("mountinfo", "40 1 8:16 / /t rw - "+fsType+" /dev/sdb rw")
		w.set("umount.mode", "busy")
		if err := w.mounter(io.Discard).Unmount(ctx, "/t"); !errors.Is(err, fault.Precondition) {
			t.Errorf("%s: %v", fsType, err)
		}
		if calls := w.calls("umount"); len(calls) != 1 || strings.Contains(calls[0], "force") {
			t.Errorf("%s: a mount that is in use was forced: %q", fsType, calls)
		}
	}
}

func TestUnmountThatFailedButWorkedIsASuccess(t *testing.T) {
	w := newFakeTools(t)
	w.add("mountinfo", "40 1 8:16 / /t rw - ext4 /dev/sdb rw")
	w.set("umount.mode", "done but failed")
	if err := w.mounter(io.Discard).Unmount(ctx, "/t"); err != nil {
		t.Error(err)
	}
}

func TestOnlyAnNFSUnmountIsForcedBeforeTheDeadline(t *testing.T) {
	for line, wantCalls := range map[string]int{"40 1 0:50 / /t rw - nfs4 192.0.2.1:/v rw": 2, "40 1 8:16 / /t rw - xfs /dev/sdb rw": 1} {
		synctest.Test(t, func(t *testing.T) {
			w := newFakeTools(t)
			w.add("mountinfo", line)
			w.set("umount.mode", "dead server")
			m := w.mounter(io.Discard)
			// The observer hangs in place of umount, because the clock stops while a child runs.
			m.run = run.New(quiet.Logger(), func(ctx context.Context, _ run.Child, err error) {
				if err != nil {
					<-ctx.Done()
				}
			})
			short, cancel := context.WithTimeout(ctx, 8*time.Second)
			defer cancel()
			err := m.Unmount(short, "/t")
			if calls := w.calls("umount"); len(calls) != wantCalls || (err == nil) != (wantCalls == 2) {
				t.Errorf("%s: %v after %q", line, err, calls)
			}
		})
	}
}

func TestHungUnmountIsKilled(t *testing.T) {
	w := newFakeTools(t)
	w.add("mountinfo", "40 1 8:16 / /t rw - xfs /dev/sdb rw")
	w.set("umount.mode", "hang")
	short := w.untilHung(t)
	if err := w.mounter(io.Discard).Unmount(short, "/t"); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	if calls := w.calls("umount"); len(calls) != 1 {
		t.Errorf("started %q", calls)
	}
	w.allGone(t)
}

func TestUnmountOfADiskThatFailsIsNotForced(t *testing.T) {
	for fsType, force := range map[string]bool{"xfs": false, "nfs4": true} {
		w := newFakeTools(t)
		w.add("mountinfo", "40 1 8:16 / /t rw - "+fsType+" /dev/sdb rw")
		w.set("umount.mode", "fails")
		if err := w.mounter(io.Discard).Unmount(ctx, "/t"); !errors.Is(err, fault.Unavailable) {
			t.Errorf("%s: %v", fsType, err)
		}
		if forced := strings.Contains(w.get("calls"), "--force"); forced != force {
			t.Errorf("%s: started %s", fsType, w.get("calls"))
		}
	}
}
