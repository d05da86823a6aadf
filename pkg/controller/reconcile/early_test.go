package reconcile_test

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/export/lio"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// After a reboot, all targets are written before any is read back.
func TestRestoredTargetsAreReadBackLast(t *testing.T) {
	const volumes = 40 // more than the reconcile has workers
	e := rig.New(t)
	for i := range volumes {
		e.MustPublish(rig.To(e.MustCreate(rig.Request(fmt.Sprint("v", i), "iscsi")), rig.NodeA))
	}
	before := e.Targets()
	loseExports(e)
	var enabled, early atomic.Int32
	e.Writes.Observe(func(op fakelio.Op) {
		switch {
		case strings.HasSuffix(op.Path, "/info"): // a new backstore's device must be checked before it gets a LUN
		case op.Name == "read" && op.Err == nil && enabled.Load() < volumes:
			early.Add(1)
		case op.Name == "write" && strings.HasSuffix(op.Path, "tpgt_1/enable") && enabled.Add(1) == 1:
			// Another tool changes the first target. Only the read back can notice that.
			if err := e.Configfs.Write(path.Dir(op.Path)+"/attrib/demo_mode_discovery", "1"); err != nil {
				t.Error(err)
			}
		}
	})
	e.Start()
	if n := early.Load(); n > 0 {
		t.Errorf("%d attributes were read before the last target was enabled", n)
	}
	if after := e.Targets(); !slices.Equal(before, after) {
		t.Error("the targets differ from those before the reboot")
	}
}

// After a reboot, a target does not wait for the end of the listing.
func TestTargetsAreRestoredDuringTheListing(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "iscsi")), rig.NodeA))
	loseExports(e)
	enabled := make(chan struct{})
	e.Writes.Observe(func(op fakelio.Op) {
		if op.Name == "write" && strings.HasSuffix(op.Path, "tpgt_1/enable") {
			close(enabled)
		}
	})
	e.Config.ZFS = &rig.BlockingZFS{ZFS: e.Config.ZFS, Verb: "children", Unblock: enabled, Entered: make(chan struct{}, 64)}
	e.Start()
	if last := e.Reconciler().Last(); last.Err != nil || last.Repairs[report.RepairedExport] != 1 {
		t.Errorf("the reconcile returned %v and the repairs %v", last.Err, last.Repairs)
	}
}

// watchedDevices is an iSCSI exporter that pretends to open the given zvols, and records when
// each of them is closed.
type watchedDevices struct {
	*lio.Exporter
	zvols []string

	mu     sync.Mutex
	events []string
}

// watchDevices makes the next start use a watchedDevices.
func watchDevices(e *rig.Env, zvols ...string) *watchedDevices {
	e.Config.Exporters = e.Exporters(storage.Quiet())
	w := &watchedDevices{Exporter: e.Config.Exporters["iscsi"].(*lio.Exporter), zvols: zvols}
	e.Config.Exporters["iscsi"] = w
	return w
}

func (w *watchedDevices) record(event string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events = append(w.events, event)
}

func (w *watchedDevices) OpenDevices(_ context.Context, dir string) map[string]io.Closer {
	w.record("open")
	open := map[string]io.Closer{}
	for _, name := range w.zvols {
		open[dir+"/"+name] = closer(func() { w.record("close " + name) })
	}
	return open
}

type closer func()

func (c closer) Close() error {
	c()
	return nil
}

// After a reboot, a published zvol stays open until its target exists. The other zvols do not
// wait for that, and neither does a zvol that the listing lacks.
func TestZvolsStayOpenOnlyAsLongAsNeeded(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("published", "iscsi")), rig.NodeA))
	e.MustCreate(rig.Request("unused", "iscsi"))
	loseExports(e)
	w := watchDevices(e, "foreign", "published", "unused")
	listed := make(chan struct{})
	e.Config.ZFS = &afterScan{ZFS: e.Config.ZFS, then: func() { w.record("listed"); close(listed) }}
	e.Writes.Observe(func(op fakelio.Op) {
		if op.Name == "write" && strings.HasSuffix(op.Path, "tpgt_1/enable") {
			<-listed
			w.record("enabled")
		}
	})
	e.Start()
	got := slices.DeleteFunc(slices.Clone(w.events), func(event string) bool { return event == "close foreign" })
	want := []string{"open", "close unused", "listed", "enabled", "close published"}
	if !slices.Equal(got, want) || len(w.events) != len(want)+1 {
		t.Errorf("got %q, want %q and one \"close foreign\"", w.events, want)
	}
}

// afterScan calls a function at the end of ScanChildren.
type afterScan struct {
	pool.ZFS
	then func()
}

func (a *afterScan) ScanChildren(ctx context.Context, parent string, found func(zfs.Dataset)) ([]zfs.Dataset, error) {
	defer a.then()
	return a.ZFS.ScanChildren(ctx, parent, found)
}

// No zvol is opened in advance if only the daemon has restarted.
func TestZvolsAreOpenedInAdvanceOnlyAfterAReboot(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "iscsi")), rig.NodeA))
	w := watchDevices(e, "v")
	e.Start()
	if len(w.events) > 0 {
		t.Errorf("got %q", w.events)
	}
}
