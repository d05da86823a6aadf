package reconcile_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
	"github.com/tarn-csi/tarn/test/poll"
)

// journal is a log that may be read while it is written.
type journal struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *journal) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

func (l *journal) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.buf.String(), text)
}

func logged(c *controller.Config) *journal {
	l := &journal{}
	log := logrus.New()
	log.SetOutput(l)
	c.Log = log
	return l
}

// If a command hangs on one pool, reconciles still finish and other pools are served. No
// further commands start on that pool, and its RPCs fail immediately.
func TestReconcileBesideAPoolThatDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "nfs")), rig.NodeA))
		rig.Must(t, e.Pool.Make("tank/other"))
		rig.SecondPool(&e.Config)
		slices.Reverse(e.Config.Pools) // the one that hangs comes first
		unblock := make(chan struct{})
		e.Config.ZFS = &rig.BlockingZFS{ZFS: e.Config.ZFS, Verb: "get tank/other", Unblock: unblock, Entered: make(chan struct{}, 64)}
		e.Config.Operation = 300 * time.Millisecond
		loseExports(e)
		begin := time.Now()
		e.Start()
		e.WantOpened("v 192.0.2.21 rw")
		for range 3 {
			rig.WantKind(t, e.Reconcile(t.Context()), fault.Unavailable, `"other" does not respond`)
		}
		if d := time.Since(begin); d > 5*time.Second {
			t.Errorf("four reconciles took %s", d)
		}
		if n := len(e.Pools().Operations()); n != 1 {
			t.Errorf("%d operations run, want the one that hangs", n)
		}
		_, err := e.Create(t.Context(), rig.With(rig.Request("w", "nfs"), "pool", "other"))
		rig.WantKind(t, err, fault.Unavailable, "does not respond")
		close(unblock)
		poll.Retry(t, "a reconcile without errors", func() error { return e.Reconcile(t.Context()) })
		e.MustCreate(rig.With(rig.Request("w", "nfs"), "pool", "other"))
	})
}

// A responsive pool whose listing times out remains usable. Its timeout grows until the
// listing succeeds.
func TestReconcileOfAPoolThatIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "nfs")), rig.NodeA))
		slow := &slowly{ZFS: e.Config.ZFS, takes: 400 * time.Millisecond}
		e.Config.ZFS = slow
		e.Config.Operation = 300 * time.Millisecond
		for _, verb := range []string{"children", "snapshots"} {
			slow.verb.Store("")
			e.Start()
			slow.verb.Store(verb)
			rig.Must(t, e.LoseExports(true))
			rig.WantKind(t, e.Reconcile(t.Context()), fault.Unavailable, `"tank" responds`)
			e.MustCreate(rig.Request("beside-"+verb, "nfs"))
			poll.Until(t, "the export", func() bool { return e.Reconcile(t.Context()) == nil && len(e.Opened()) > 0 })
			e.WantOpened("v 192.0.2.21 rw")
		}
		if n := slow.cut.Load(); n < 2 || n > 6 {
			t.Errorf("%d listings were interrupted", n)
		}
	})
}

// Exports are restored before the snapshot listing, which can be slow.
func TestExportsComeBeforeSnapshots(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "nfs")), rig.NodeA))
	e.MustPublish(rig.To(e.MustCreate(rig.Request("w", "iscsi")), rig.NodeA))
	before := e.Opened()
	unblock, entered := make(chan struct{}), make(chan struct{}, 64)
	e.Config.ZFS = &rig.BlockingZFS{ZFS: e.Config.ZFS, Verb: "snapshots", Unblock: unblock, Entered: entered}
	loseExports(e)
	e.WantOpened()
	done := make(chan struct{})
	go func() {
		defer close(done)
		e.Start()
	}()
	<-entered
	e.WantOpened(before...)
	close(unblock)
	<-done
}

// crowd is an exporter that blocks calls until wanted of them are waiting, or until a
// timeout.
type crowd struct {
	export.Exporter
	wanted   int
	patience time.Duration

	mu        sync.Mutex
	now, most int
	there     chan struct{}
}

func (c *crowd) Ensure(ctx context.Context, v export.Volume) error {
	c.mu.Lock()
	c.now++
	c.most = max(c.most, c.now)
	if c.now == c.wanted {
		close(c.there)
	}
	c.mu.Unlock()
	select {
	case <-c.there:
	case <-time.After(c.patience):
	}
	err := c.Exporter.Ensure(ctx, v)
	c.mu.Lock()
	c.now--
	c.mu.Unlock()
	return err
}

// All volumes that only lack their export share one edit of etab. If nothing is missing, few
// volumes are locked at once, because RPCs wait for these locks.
func TestReconcileOfManyExports(t *testing.T) {
	e := rig.New(t)
	const volumes = 100
	for i := range volumes {
		e.MustPublish(rig.To(e.MustCreate(rig.Request(fmt.Sprint("v", i), "nfs")), rig.NodeA))
	}
	c := &crowd{Exporter: e.Exporters(storage.Quiet())["nfs"], wanted: volumes, patience: poll.DefaultLimit, there: make(chan struct{})}
	e.Config.Exporters = map[string]export.Exporter{"nfs": c}
	rig.Must(t, e.LoseExports(true))
	e.Start()
	if n := len(e.Opened()); c.most != volumes || n != volumes {
		t.Errorf("%d at once, %d are exported", c.most, n)
	}
	c.most, c.wanted, c.patience, c.there = 0, volumes, 200*time.Millisecond, make(chan struct{})
	rig.Must(t, e.Reconcile(t.Context()))
	if c.most == 0 || c.most > 32 {
		t.Errorf("%d at once in a reconcile in which nothing is missing", c.most)
	}
}

// slowly delays one kind of ZFS listing, at most until its context ends.
type slowly struct {
	pool.ZFS
	takes time.Duration
	verb  atomic.Value
	cut   atomic.Int32
}

func (s *slowly) wait(ctx context.Context, verb string) error {
	if verb != s.verb.Load() {
		return nil
	}
	select {
	case <-time.After(s.takes):
		return nil
	case <-ctx.Done():
		s.cut.Add(1)
		return ctx.Err()
	}
}

func (s *slowly) Children(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	if err := s.wait(ctx, "children"); err != nil {
		return nil, err
	}
	return s.ZFS.Children(ctx, parent)
}

func (s *slowly) ScanChildren(ctx context.Context, parent string, found func(zfs.Dataset)) ([]zfs.Dataset, error) {
	if err := s.wait(ctx, "children"); err != nil {
		return nil, err
	}
	return s.ZFS.ScanChildren(ctx, parent, found)
}

func (s *slowly) Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	if err := s.wait(ctx, "snapshots"); err != nil {
		return nil, err
	}
	return s.ZFS.Snapshots(ctx, parent)
}

// hanging is an exporter that blocks indefinitely for one volume.
type hanging struct {
	export.Exporter
	source  string
	unblock chan struct{}
}

func (h hanging) Ensure(ctx context.Context, v export.Volume) error {
	if strings.HasSuffix(v.Source, h.source) {
		<-h.unblock
	}
	return h.Exporter.Ensure(ctx, v)
}

func TestReconcileBesideAVolumeThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		for _, name := range []string{"a", "b", "c"} {
			e.MustPublish(rig.To(e.MustCreate(rig.Request(name, "nfs")), rig.NodeA))
		}
		unblock := make(chan struct{})
		e.Config.Exporters = e.Exporters(e.Config.Log.(*logrus.Logger))
		e.Config.Exporters["nfs"] = hanging{e.Config.Exporters["nfs"], "/a", unblock}
		e.Config.Operation = time.Second
		loseExports(e)
		begin := time.Now()
		e.Start()
		if d := time.Since(begin); d > 15*time.Second {
			t.Errorf("the reconcile took %s", d)
		}
		e.WantOpened("b 192.0.2.21 rw", "c 192.0.2.21 rw")
		close(unblock)
		poll.Until(t, "the end of the operations", func() bool { return len(e.Pools().Operations()) == 0 })
	})
}

// No command runs on a suspended pool, and RPC errors name the cause.
func TestNoCommandOnASuspendedPool(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	e.Pool.Suspend()
	var calls []fakezfs.Call
	e.Pool.Observe(func(c fakezfs.Call) { calls = append(calls, c) })
	rig.WantKind(t, e.Reconcile(t.Context()), fault.Unavailable, "suspended", "zpool clear")
	e.Pool.Observe(nil)
	if len(calls) > 0 {
		t.Errorf("calls: %v", calls)
	}
	rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Unavailable, "suspended")
	e.Pool.Resume()
	rig.Must(t, e.Reconcile(t.Context()))
	rig.Must(t, e.Delete(t.Context(), v.ID))
}

// The daemon detects an imported or resumed pool long before the next reconcile is due. It
// is not ready without its only pool.
func TestRunNoticesAnImport(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "nfs")), rig.NodeA))
	e.Config.ReconcileInterval = time.Hour
	e.Start()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { e.Run(ctx); close(ended) }()
	poll.Retry(t, "readiness", e.Ready)

	e.Pool.SetState("DEGRADED")
	rig.Must(t, e.LoseExports(true))
	poll.Until(t, "the export", func() bool { return slices.Equal(e.Opened(), []string{"v 192.0.2.21 rw"}) })

	e.Pool.Suspend()
	poll.Until(t, "the suspension", func() bool { return contains(e.Ready(), "suspended") })
	e.Pool.Resume()
	poll.Retry(t, "readiness", e.Ready)
	cancel()
	<-ended
}

// overloaded is an exporter that sometimes fails and records the time of each call.
type overloaded struct {
	export.Exporter
	fails func(attempt int) bool
	asked []time.Time
}

func (f *overloaded) Ensure(ctx context.Context, v export.Volume) error {
	f.asked = append(f.asked, time.Now())
	if f.fails(len(f.asked) - 1) {
		return fault.New(fault.Unavailable, "there is too much to do")
	}
	return f.Exporter.Ensure(ctx, v)
}

// A failed export is retried with backoff until it succeeds.
func TestRunTriesAVolumeAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "nfs")), rig.NodeA))
		f := &overloaded{Exporter: rig.NopExporter{}, fails: func(attempt int) bool { return attempt < 8 || attempt == 9 }}
		e.Config.Exporters = map[string]export.Exporter{"nfs": f}
		e.Start()
		f.asked = nil
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { e.Run(ctx); close(ended) }()
		time.Sleep(10 * time.Minute) // on the clock of synctest
		cancel()
		<-ended
		var pauses []int
		for i, at := range f.asked[1:] {
			pauses = append(pauses, int(at.Sub(f.asked[i]).Round(time.Second).Seconds()))
		}
		if want := []int{1, 2, 4, 8, 16, 32, 60, 60, 60, 1, 60}; len(pauses) < len(want) || !slices.Equal(pauses[:len(want)], want) {
			t.Errorf("the pauses are %v seconds, want %v", pauses, want)
		}
	})
}

// Lasting problems and foreign exports are logged only once.
func TestReconcileLogsOnce(t *testing.T) {
	e := rig.New(t)
	log := logged(&e.Config)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "nfs")), rig.NodeA))
	loseExports(e)
	rig.Must(t, e.Pool.MountByHand(rig.Parent+"/v", e.Dir("elsewhere")))
	rig.Must(t, e.Configfs.Mkdir("target/iscsi/iqn.2005-10.org.example:storage"))
	rig.Must(t, e.ForeignExport("/srv/music", "192.0.2.77"))
	e.Start()
	for range 3 {
		rig.Must(t, e.Reconcile(t.Context()))
	}
	for _, text := range []string{"cannot export published volume", "iqn.2005-10.org.example:storage", "192.0.2.77:/srv/music"} {
		if n := log.count(text); n != 1 {
			t.Errorf("%q is logged %d times", text, n)
		}
	}
	if e.Targets() == nil || !slices.ContainsFunc(e.Exports(), func(l string) bool { return strings.HasPrefix(l, "/srv/music") }) {
		t.Error("a foreign target or export was touched")
	}
	// A failure that returns after a recovery is logged again.
	rig.Must(t, e.ZFS().UnmountByHand(rig.Parent+"/v"))
	rig.Must(t, e.Reconcile(t.Context()))
	loseExports(e)
	rig.Must(t, e.Pool.MountByHand(rig.Parent+"/v", e.Dir("elsewhere")))
	rig.Must(t, e.Reconcile(t.Context()))
	if n := log.count("cannot export published volume"); n != 2 {
		t.Errorf("logged %d times after it was healed in between", n)
	}
}
