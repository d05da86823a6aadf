package reconcile_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// queue is the event queue of a host, on which the test posts each event itself.
type queue struct {
	events []zfs.Event
	err    error
	// afterRead is called once, after the reconcile has read the events.
	afterRead func()
}

func (q *queue) Events(context.Context) ([]zfs.Event, error) {
	events := slices.Clone(q.events)
	if call := q.afterRead; call != nil {
		q.afterRead = nil
		call()
	}
	return events, q.err
}

func (q *queue) post(operation, dataset string) {
	q.events = append(q.events, zfs.Event{
		ID: strconv.Itoa(len(q.events) + 1), Class: zfs.HistoryEvent, Pool: "tank", Operation: operation, Dataset: dataset,
	})
}

// listings counts the listings of datasets and snapshots.
type listings struct {
	pool.ZFS
	count, snapshots atomic.Int32
}

func (l *listings) Children(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	l.count.Add(1)
	return l.ZFS.Children(ctx, parent)
}

func (l *listings) Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	l.count.Add(1)
	l.snapshots.Add(1)
	return l.ZFS.Snapshots(ctx, parent)
}

// idleHost has one published volume, and has listed its pool since.
type idleHost struct {
	*rig.Env
	t      *testing.T
	queue  *queue
	listed *listings
	volume volume.Volume
}

func newIdleHost(t *testing.T, change ...func(*controller.Config)) idleHost {
	h := idleHost{t: t, queue: &queue{}, listed: &listings{}}
	h.queue.post("create", storage.Parent)
	h.Env = rig.New(t, append(change, func(c *controller.Config) { h.listed.ZFS, c.ZFS, c.Events = c.ZFS, h.listed, h.queue })...)
	h.volume = h.MustCreate(rig.Request("v", volume.ISCSI))
	h.MustPublish(rig.To(h.volume, rig.NodeA))
	h.wantListing("after a call", true)
	return h
}

func (h idleHost) wantListing(when string, want bool) {
	h.t.Helper()
	h.listed.count.Store(0)
	rig.Must(h.t, h.Reconcile(h.t.Context()))
	if n := h.listed.count.Load(); n > 0 != want {
		h.t.Errorf("%s: %d listings", when, n)
	}
}

func TestIdleReconcileRepairsExportsWithoutListing(t *testing.T) {
	h := newIdleHost(t)
	rig.Must(t, h.LoseConfigfs(t.Context()))
	h.queue.post("snapshot", storage.Parent+"/v@hourly")
	h.wantListing("after another tool's snapshot", false)
	h.WantOpened("worker-a")
}

func TestRevokedAccessIsNotRestoredFromTheCache(t *testing.T) {
	t.Run("by a call whose events are missing", func(t *testing.T) {
		h := newIdleHost(t)
		rig.Must(t, h.Unpublish(t.Context(), h.volume.ID, rig.NodeA))
		h.queue.post("snapshot", "tank/other@hourly")
		h.wantListing("after the call", true)
		h.WantOpened()
	})
	t.Run("by a call during the pass", func(t *testing.T) {
		h := newIdleHost(t)
		h.queue.afterRead = func() { rig.Must(t, h.Unpublish(t.Context(), h.volume.ID, rig.NodeA)) }
		rig.Must(t, h.Reconcile(t.Context()))
		h.WantOpened()
	})
	t.Run("by hand", func(t *testing.T) {
		h := newIdleHost(t)
		rig.Must(t, h.Pool.Inherit(t.Context(), storage.Parent+"/v", volume.PropNode+"worker-a"))
		h.queue.post("inherit", storage.Parent+"/v")
		h.wantListing("after the event", true)
		h.WantOpened()
	})
}

func TestSnapshotTakenAfterTheEventsWereReadStaysIndexed(t *testing.T) {
	h := newIdleHost(t)
	var taken volume.Snapshot
	h.queue.post("snapshot", "tank/other@hourly")
	h.queue.afterRead = func() { taken = h.MustSnapshot("s", h.volume.ID) }
	rig.Must(t, h.Reconcile(t.Context()))
	if counts := h.Pools().Find("tank").Index.SnapshotsByDataset(); counts[storage.Parent+"/v"] != 1 {
		t.Errorf("the index lacks %s: %v", taken.ID, counts)
	}
}

func TestUnreadableEventsMakeEachReconcileList(t *testing.T) {
	h := newIdleHost(t)
	h.queue.err = errors.New("zpool: command not found")
	h.wantListing("in the first pass", true)
	h.wantListing("in the second pass", true)
}

func TestFirstReconcileReadsEventsAfterTheExports(t *testing.T) {
	h := newIdleHost(t)
	h.queue.afterRead = func() { h.WantOpened("worker-a") }
	h.PowerCycle()
	h.listed.snapshots.Store(0)
	rig.Must(t, h.Reconcile(t.Context()))
	if h.listed.snapshots.Load() > 0 {
		t.Error("the second pass lists the snapshots again")
	}
}

// failingExporter fails to export while broken is set.
type failingExporter struct {
	export.Exporter
	broken atomic.Bool
}

func (f *failingExporter) Ensure(ctx context.Context, v export.Volume) error {
	if f.broken.Load() {
		return errors.New("the device has another size")
	}
	return f.Exporter.Ensure(ctx, v)
}

func TestExportErrorMakesTheNextReconcileList(t *testing.T) {
	exporter := &failingExporter{Exporter: rig.NopExporter{}}
	h := newIdleHost(t, func(c *controller.Config) { c.Exporters = map[string]export.Exporter{volume.ISCSI: exporter} })
	exporter.broken.Store(true)
	h.wantListing("in the pass that fails", false)
	h.wantListing("in the next pass", true)
}

// The second pool stays open, so the reconcile keeps reading the events.
func TestPoolIsListedAfterItWasUnusable(t *testing.T) {
	h := newIdleHost(t)
	rig.Must(t, h.Pool.Make("tank/other"))
	rig.SecondPool(&h.Config)
	h.Start()
	h.wantListing("in the second pass", true)
	h.wantListing("while both pools are idle", false)
	setDriver := func(name string) {
		rig.Must(t, h.Pool.Set(t.Context(), storage.Parent, zfs.Setting{Name: volume.PropDriver, Value: name}))
	}
	setDriver("another")
	if err := h.Reconcile(t.Context()); err == nil {
		t.Fatal("the pool of another driver is usable")
	}
	setDriver(rig.Driver)
	h.wantListing("after the pool is usable again", true)
}
