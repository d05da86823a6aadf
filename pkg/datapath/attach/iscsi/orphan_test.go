package iscsi

import (
	"context"
	"errors"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

func TestDetachOrphan(t *testing.T) {
	w, a := attached(t)
	w.dm(3, "mpatha", "mpath-3600", "sdbb")
	w.set("etc/."+interfaceName(testInitiator)+"-"+testIQN, "node.session.auth.password = left by a crash")
	removed, err := a.DetachOrphan(ctx, testOrphan)
	if want := []string{"session 1", "record 192.0.2.10,3260", "unfinished record"}; err != nil || !slices.Equal(removed, want) {
		t.Errorf("removed %q, %v", removed, err)
	}
	w.nothingLeft(t, "orphan")
	if removed, err := a.DetachOrphan(ctx, testOrphan); err != nil || len(removed) > 0 {
		t.Errorf("again: %q, %v", removed, err)
	}
}

func TestDetachOrphanOfARecordAlone(t *testing.T) {
	w, a := attached(t)
	w.close("session1")
	if removed, err := a.DetachOrphan(ctx, testOrphan); err != nil || !slices.Equal(removed, []string{"record 192.0.2.10,3260"}) {
		t.Errorf("removed %q, %v", removed, err)
	}
	w.nothingLeft(t, "orphan record")
	w.set("etc/."+interfaceName(testInitiator)+"-"+testIQN, "node.sess")
	if removed, err := a.DetachOrphan(ctx, testOrphan); err != nil || !slices.Equal(removed, []string{"unfinished record"}) {
		t.Errorf("removed %q, %v", removed, err)
	}
	w.nothingLeft(t, "unfinished record")
}

// A disk that may be in use stays attached, even without a stage record.
func TestDetachOrphanLeavesADiskInUse(t *testing.T) {
	for name, use := range map[string]func(w world, a *Attacher){
		"mounted":     func(_ world, a *Attacher) { mounted(a, mount.Info{Target: "/g", FSType: "ext4", Major: 8, Minor: 176}) },
		"bound":       func(_ world, a *Attacher) { mounted(a, mount.Info{Target: "/t", FSType: "devtmpfs", Root: "/sdbb"}) },
		"held by LVM": func(w world, _ *Attacher) { w.dm(7, "vg-lv", "LVM-abc", "sdbb") },
		"loop device": func(w world, _ *Attacher) { w.set("sys/block/loop3/loop/backing_file", w.path("dev/sdbb")+"\n") },
		"claimed":     func(w world, _ *Attacher) { w.set("claimed sdbb.mode", "yes") },
		"open":        func(w world, _ *Attacher) { w.process(7, "devtmpfs", w.path("dev/sdbb")) },
		"open by a node": func(w world, _ *Attacher) {
			w.set("other/data", "8:176")
			w.process(7, "overlay", w.path("other/data"))
		},
		"open, elsewhere": func(w world, _ *Attacher) { w.process(7, "nfs4", w.path("dev/sdbb")) },
		"multipath open": func(w world, _ *Attacher) {
			w.dm(3, "mpatha", "mpath-3600", "sdbb")
			w.process(7, "devtmpfs", w.path("dev/dm-3"))
		},
		"multipath claimed": func(w world, _ *Attacher) {
			w.dm(3, "mpatha", "mpath-3600", "sdbb")
			w.set("claimed dm-3.mode", "yes")
		},
		"mounted in another namespace": func(w world, _ *Attacher) {
			w.process(7, "devtmpfs", "/dev/null")
			w.set("proc/7/mountinfo", "9 1 8:176 / /data rw - vfat /dev/sdbb rw\n")
		},
		"bound in another namespace": func(w world, _ *Attacher) {
			w.process(7, "devtmpfs", "/dev/null")
			w.set("proc/7/mountinfo", "9 1 0:6 /sdbb /data rw - devtmpfs udev rw\n")
		},
	} {
		w, a := attached(t)
		use(w, a)
		removed, err := a.DetachOrphan(ctx, testOrphan)
		if fault.Kind(err) != fault.Precondition || !strings.Contains(err.Error(), "in use") || len(removed) > 0 {
			t.Errorf("%s: %q, %v", name, removed, err)
		}
		if len(w.sessionsLeft()) != 1 || len(w.recordsLeft()) != 1 {
			t.Errorf("%s: session or record are gone", name)
		}
	}
}

// Unrelated open files, multipathd's path checker and exiting processes do not count as
// users of the disk.
func TestDetachOrphanIsNotHeldUpByOthers(t *testing.T) {
	w, a := attached(t)
	w.set("other/file", "no device")
	w.process(7, "overlay", w.path("other/file"))
	w.set("dev/sdz", "8:400")
	w.process(8, "devtmpfs", w.path("dev/sdz"))
	w.process(9, "devtmpfs", w.path("dev/sdbb"))
	w.set("proc/9/comm", "multipathd\n")
	w.mkdir("proc/10") // an exited process
	w.process(11, "nfs4", "/srv/pod/8:176")
	if _, err := a.DetachOrphan(ctx, testOrphan); err != nil {
		t.Error(err)
	}
	w.nothingLeft(t, "orphan")
}

// Attach can return while udev still has the new disk open.
func TestDetachOrphanWaitsForUdev(t *testing.T) {
	for name, finishes := range map[string]bool{"udev finishes": true, "udev is stuck elsewhere": false} {
		synctest.Test(t, func(t *testing.T) {
			w, a := attached(t)
			w.set("udev/control", "")
			if finishes {
				w.process(7, "devtmpfs", w.path("dev/sdbb"))
				time.AfterFunc(udevTimeout/2, func() { w.remove("proc/7"); w.set(udevRecord, "") })
			}
			if _, err := a.DetachOrphan(ctx, testOrphan); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			w.nothingLeft(t, name)
		})
	}
}

func TestDetachOrphanLeavesAnotherInitiators(t *testing.T) {
	const other = "iqn.2026-01.io.github.tarn-csi:a:node:worker-2"
	w, a := attached(t)
	if _, err := a.DetachOrphan(ctx, attach.Target{IQN: testIQN, Initiator: other}); fault.Kind(err) != fault.Precondition || !strings.Contains(err.Error(), testInitiator) {
		t.Errorf("a session: %v", err)
	}
	w.close("session1")
	if _, err := a.DetachOrphan(ctx, attach.Target{IQN: testIQN, Initiator: other}); fault.Kind(err) != fault.Precondition || !strings.Contains(err.Error(), "interface") {
		t.Errorf("a record: %v", err)
	}
	if len(w.recordsLeft()) != 1 {
		t.Error("another node's record is gone")
	}
	// Check a record from a discovery and a record from an interrupted attach.
	w.remove("etc/nodes")
	for _, path := range []string{"192.0.2.10,3260,1/default", "192.0.2.10,3260"} {
		w.set("etc/nodes/"+testIQN+"/"+path, "# BEG")
		if removed, err := a.DetachOrphan(ctx, testOrphan); fault.Kind(err) != fault.Precondition || len(removed) > 0 {
			t.Errorf("%s: %q, %v", path, removed, err)
		}
		w.remove("etc/nodes")
	}
	if calls := w.calls("-u"); len(calls) > 0 {
		t.Errorf("a logout: %v", calls)
	}
}

// The session with an unresponsive server is still closed. A hanging iscsiadm is killed at
// the caller's deadline.
func TestDetachOrphanOfADeadServer(t *testing.T) {
	w, a := attached(t)
	w.set("sys/class/iscsi_session/session1/state", "FAILED\n")
	w.set("claimed sdbb.mode", "never asked, it could hang")
	if _, err := a.DetachOrphan(ctx, testOrphan); err != nil {
		t.Error(err)
	}
	if calls := w.calls("flush /"); len(calls) > 0 {
		t.Errorf("a flush of a lost disk: %v", calls)
	}
	w.nothingLeft(t, "dead server")

	w, a = attached(t)
	w.set("iscsiadm.mode", "hang")
	if _, err := a.DetachOrphan(w.untilHung(t), testOrphan); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

func TestAttachments(t *testing.T) {
	w := newWorld(t)
	a := w.attacher(io.Discard)
	if list, err := a.Attachments(ctx); err != nil || len(list) > 0 {
		t.Errorf("nothing: %v, %v", list, err)
	}
	const serial = "0000000000000000000000000000000" // lacks its last digit
	const prefix = "iqn.2026-01.io.github.tarn-csi:a:" + serial
	ours := func(digit string) attach.Target {
		return attach.Target{IQN: prefix + digit, LUN: 1, Serial: serial + digit, Initiator: testInitiator}
	}
	w.open(prefix+"1", testInitiator, open())
	w.set("sys/class/iscsi_connection/connection1:0/persistent_address", "192.0.2.11\n")
	w.open(prefix+"2", testInitiator, open())
	w.set("sys/devices/platform/host2/session2/iscsi_session/session2/state", "FAILED\n")
	w.set("etc/nodes/"+prefix+"1/192.0.2.99,3260", "")
	w.set("etc/nodes/"+prefix+"2/192.0.2.12,3260", "")
	w.set("etc/nodes/"+prefix+"3/2001:db8::1,3260", "")
	w.set("etc/nodes/iqn.2005-10.org.example:storage/192.0.2.14,3260,1/default", "")
	w.set("etc/nodes/iqn.2026-01.io.github.tarn-csi:b:"+testSerial+"/192.0.2.15,3260", "")
	w.set("etc/nodes/NOT A NAME/x", "")
	w.mkdir("etc/nodes/" + prefix + "5")
	w.set("etc/."+interfaceName(testInitiator)+"-"+prefix+"4", "")
	w.set("etc/.other", "")
	got, err := a.Attachments(ctx)
	want := []attach.Attachment{
		{Target: ours("1"), Server: "192.0.2.11", Sessions: 1}, {Target: ours("2"), Server: "192.0.2.12", Sessions: 1, Lost: 1},
		{Target: ours("3"), Server: "2001:db8::1"}, {Target: ours("4")},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	// Simulate a node that never loaded the iSCSI modules.
	if err := os.RemoveAll(string(w)); err != nil {
		t.Fatal(err)
	}
	if list, err := a.Attachments(ctx); err != nil || len(list) > 0 {
		t.Errorf("no tree: %v, %v", list, err)
	}
}

func TestDetachOrphanWaitsForAHungProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, a := attached(t)
		w.process(7, "nfs4", "/srv/file")
		a.processes.Stat = func(string) (procs.File, bool) {
			<-t.Context().Done()
			return procs.File{}, false
		}
		if removed, err := a.DetachOrphan(t.Context(), testOrphan); !errors.Is(err, procs.ErrTimeout) || len(removed) > 0 {
			t.Errorf("removed %q: %v", removed, err)
		}
	})
}
