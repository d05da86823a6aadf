package move_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestReportsFollowThePoolWithoutCommands(t *testing.T) {
	m := rig.NewMovableHost(t)
	calls := m.Pool.Calls()
	for state, want := range map[string]string{"ONLINE": "online", "DEGRADED": "degraded", "SUSPENDED": "suspended", "FAULTED": "faulted", "": "exported"} {
		m.Pool.SetState(state)
		m.WantStates(want + " " + want)
	}
	r := m.Mover().Reports(t.Context())
	if got := fmt.Sprintln(r[0].Addresses, r[1].Addresses, r[0].GUID, m.Pool.Calls()-calls); got != "[192.0.2.10:3260] [192.0.2.10:2049] 42 0\n" {
		t.Errorf("addresses, GUID and number of commands: %s", got)
	}
}

func TestReportsHaveTheCurrentGUID(t *testing.T) {
	m := rig.NewMovableHost(t)
	want := func(want string) {
		t.Helper()
		if r := m.Mover().Reports(t.Context())[0]; r.GUID+" "+r.Import != want {
			t.Errorf("the GUID and the import are %q and %q, want %q", r.GUID, r.Import, want)
		}
	}
	m.SetGUID("", errors.New("zpool fails"))
	rig.Must(t, m.Reconcile(t.Context()))
	want("42 first")
	m.SetGUID("43", nil)
	rig.Must(t, m.Reconcile(t.Context()))
	want("43 first")

	m.ReadGUID.Store(new(func() (string, error) {
		m.CurrentImport.Store("second")
		return "44", nil
	}))
	_ = m.Reconcile(t.Context()) // the new import can interrupt it
	want(" second")

	m.SetGUID("45", nil)
	rig.Must(t, m.Reconcile(t.Context()))
	m.SetGUID("46", nil)
	rig.Must(t, m.DrainPool(false))
	want("46 second")
}

func TestRestartNeverReportsAWorkingPoolAsUnhealthy(t *testing.T) {
	m := rig.NewMovableHost(t)
	m.Pool.CutAfter(0, errors.New("zfs fails"))
	m.Start()
	m.WantStates("")
	m.Pool.Heal()
	rig.Must(t, m.Reconcile(t.Context()))
	m.WantServed()
}

func TestDrainLastsUntilTheNextImport(t *testing.T) {
	m := rig.NewMovableHost(t)
	m.OnAwait = func() error {
		rig.Must(t, m.Reconcile(t.Context()))
		m.WantStates("draining draining")
		m.WantExported() // until the nodes have acknowledged
		return nil
	}
	rig.Must(t, m.DrainPool(false))
	if _, mounted, _ := m.Pool.MountedAt(t.Context(), rig.Parent+"/share"); mounted {
		t.Error("the NFS volume is still mounted")
	}
	m.Start()
	m.WantOpened()
	m.WantStates("draining draining")
	rig.WantKind(t, m.Unpublish(t.Context(), m.DiskVolume.ID, rig.NodeB), fault.Unavailable, "--undo")

	m.OnAwait = func() error { return errors.New("late") }
	rig.WantKind(t, m.DrainPool(false), fault.Unavailable)
	m.WantStates("draining draining") // a failed repetition must not end the drain

	m.CurrentImport.Store("second")
	m.Pool.SetMounting(true)
	rig.Must(t, m.Reconcile(t.Context()))
	m.WantStates("restoring restoring")
	m.Pool.SetMounting(false)
	rig.Must(t, m.Reconcile(t.Context()))
	m.WantServed()
	m.Start()
	m.WantServed()
}

func TestDisksAreAnnouncedWhileTheNFSServerStarts(t *testing.T) {
	var isStarting atomic.Bool
	m := rig.NewMovableHost(t, func(c *controller.Config) { c.IsNFSStarting = isStarting.Load })
	rig.Must(t, m.DrainPool(false))
	m.CurrentImport.Store("second")
	isStarting.Store(true)
	ended := make(chan error)
	go func() { ended <- m.Reconcile(t.Context()) }()
	poll.Until(t, "the announcement of the disks", func() bool { return m.Mover().Reports(t.Context())[0].State.Healthy() })
	m.WantStates("online restoring")
	m.WantOpened("worker-b")
	isStarting.Store(false)
	rig.Must(t, <-ended)
	m.WantServed()
}

func TestDrainNeedsTheNodesUnlessForced(t *testing.T) {
	m := rig.NewMovableHost(t)
	m.OnAwait = func() error { return errors.New("worker-a is late") }
	rig.WantKind(t, m.DrainPool(false), fault.Unavailable, "worker-a is late", "not drained")
	m.WantServed()
	if !slices.Equal(m.Awaited, []string{"worker-a", "worker-b"}) {
		t.Errorf("the drain waited for %q", m.Awaited)
	}
	m.Start()
	m.MissingNodes = []string{"worker-b"}
	rig.WantKind(t, m.DrainPool(false), fault.Precondition, "worker-b", "--force")
	m.WantServed()

	rig.Must(t, m.DrainPool(true))
	if !slices.Equal(m.Awaited, []string{"worker-a"}) {
		t.Errorf("the forced drain waited for %q", m.Awaited)
	}
	m.WantOpened()
	_, err := m.Mover().UndoDrain(t.Context(), "tank")
	rig.Must(t, err)
	m.WantStates("restoring restoring")
	rig.Must(t, m.Reconcile(t.Context()))
	m.WantServed()
}

func TestDrainRefusesWhatCannotMove(t *testing.T) {
	_, err := rig.New(t).Mover().Drain(t.Context(), move.DrainRequest{Pool: "tank"}, nil, nil)
	rig.WantKind(t, err, fault.Precondition, "no list of hosts")
	_, err = rig.NewMovableHost(t).Mover().UndoDrain(t.Context(), "tnak")
	rig.WantKind(t, err, fault.NotFound, "use one of tank")
}

// pausedZFS pauses the creation of the volume "slow".
type pausedZFS struct {
	pool.ZFS
	began, proceed chan struct{}
}

func (z pausedZFS) Create(ctx context.Context, s zfs.Spec) error {
	if s.Name == rig.Parent+"/slow" {
		close(z.began)
		<-z.proceed
	}
	return z.ZFS.Create(ctx, s)
}

func TestDrainLetsRunningCallsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, proceed := make(chan struct{}), make(chan struct{})
		m := rig.NewMovableHost(t, func(c *controller.Config) { c.ZFS = pausedZFS{c.ZFS, began, proceed} })
		var calls sync.WaitGroup
		var created, drained error
		calls.Go(func() { _, created = m.Create(t.Context(), rig.Request("slow", volume.NFS)) })
		<-began
		_, err := m.Mover().Drain(t.Context(), move.DrainRequest{Pool: "tank", Timeout: time.Millisecond, Force: true}, m, func(string) {})
		rig.WantKind(t, err, fault.Busy, "CreateVolume is still running")

		calls.Go(func() { drained = m.DrainPool(false) })
		poll.Until(t, "a refused call", func() bool {
			_, err = m.Get(t.Context(), m.DiskVolume.ID)
			return err != nil
		})
		rig.WantKind(t, err, fault.Unavailable, "drained")
		m.WantStates("online online")
		close(proceed)
		calls.Wait()
		rig.Must(t, errors.Join(created, drained))
	})
}

func TestStandbyIsQuietAndKnowsNoVolume(t *testing.T) {
	m := rig.NewMovableHost(t, func(c *controller.Config) { c.StaleAfter = time.Hour })
	ctx := t.Context()
	rig.Must(t, m.Reconcile(ctx))
	m.CurrentImport.Store("")
	m.Pool.SetState("")
	calls := m.Pool.Calls()
	rig.Must(t, m.Reconcile(ctx))
	m.WantStates("exported exported")
	m.WantExported()
	if last := m.Reconciler().Last(); !m.Mover().Standby() || len(last.Pools)+len(last.Lost) > 0 || m.Pool.Calls() != calls {
		t.Errorf("standby is %t after %d commands, with the result %+v", m.Mover().Standby(), m.Pool.Calls()-calls, last)
	}
	_, health := m.Health(ctx, m.DiskVolume.ID)
	_, got := m.Get(ctx, "tank/other")
	_, _, listed := m.List(ctx, 0, "")
	for _, err := range []error{
		health, got, listed, m.DrainPool(true), m.Delete(ctx, "tank/other"),
		m.Unpublish(ctx, m.DiskVolume.ID, rig.NodeB), m.DeleteSnapshot(ctx, "tank/other@s"),
	} {
		rig.WantKind(t, err, fault.Unavailable, "not imported")
	}
	m.Config.StaleAfter = 0
	m.Start()
	m.WantOpened()
}

// brokenExporter cannot export the volume "disk".
type brokenExporter struct{ rig.NopExporter }

func (brokenExporter) Ensure(_ context.Context, v export.Volume) error {
	if v.ID == "tank/disk" {
		return errors.New("broken")
	}
	return nil
}

func TestBrokenVolumeDelaysItsProtocolForALimitedTime(t *testing.T) {
	m := rig.NewMovableHost(t)
	m.Config.Exporters = map[string]export.Exporter{volume.NFS: rig.NopExporter{}, volume.ISCSI: brokenExporter{}}
	m.Start()
	m.CurrentImport.Store("second")
	for range 10 {
		rig.Must(t, m.Reconcile(t.Context()))
		m.WantStates("restoring online") // no other volume waits
	}
	m.MustPublish(rig.To(m.MustCreate(rig.Request("good", volume.ISCSI)), rig.NodeA))
	m.CurrentImport.Store("third")
	for _, want := range append(slices.Repeat([]string{"restoring online"}, 5), "online online") {
		rig.Must(t, m.Reconcile(t.Context()))
		m.WantStates(want)
	}
}

func (z pausedZFS) Copy(ctx context.Context, snapshot string, s zfs.Spec) error {
	close(z.began)
	<-z.proceed
	return z.ZFS.Copy(ctx, snapshot, s)
}

func TestDrainWaitsForACopyOutOfThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, proceed := make(chan struct{}), make(chan struct{})
		m := &rig.MovableHost{OnAwait: func() error { return nil }}
		m.CurrentImport.Store("first")
		m.Env = rig.New(t, rig.SecondPool, func(c *controller.Config) {
			c.Movable, c.ZFS = m, pausedZFS{c.ZFS, began, proceed}
		})
		rig.Must(t, m.Pool.Make("tank/other"))
		rig.Must(t, m.Reconcile(t.Context()))
		m.MustCreate(rig.Request("v", volume.NFS))
		copied := make(chan error, 1)
		go func() {
			_, err := m.Create(t.Context(), rig.With(rig.FullCopy(rig.Request("c", volume.NFS), rig.OfVolume("tank/v")), "pool", "other"))
			copied <- err
		}()
		select {
		case <-began:
		case err := <-copied:
			t.Fatalf("the copy did not start: %v", err)
		}
		_, err := m.Mover().Drain(t.Context(), move.DrainRequest{Pool: "tank", Timeout: time.Millisecond}, m, func(string) {})
		close(proceed)
		rig.Must(t, <-copied)
		rig.WantKind(t, err, fault.Busy, `copy from pool "tank"`, "not drained")
		rig.Must(t, m.DrainPool(false))
	})
}

// sharedExporter also has an export of another zpool, and records each removal.
type sharedExporter struct {
	export.Exporter
	removed *sync.Map
}

const otherUUID = "00000000-0000-4000-8000-000000000000"

func (e sharedExporter) List(ctx context.Context) ([]export.Status, error) {
	list, err := e.Exporter.List(ctx)
	return append(list, export.Status{UUID: otherUUID, Source: "/tank2/csi/share"}), err
}

func (e sharedExporter) Remove(ctx context.Context, uuid string) error {
	e.removed.Store(uuid, true)
	return e.Exporter.Remove(ctx, uuid)
}

func TestDrainKeepsTheExportsOfOtherPools(t *testing.T) {
	m := rig.NewMovableHost(t)
	var removed sync.Map
	m.Config.Exporters = m.Exporters(storage.Quiet())
	for protocol, e := range m.Config.Exporters {
		m.Config.Exporters[protocol] = sharedExporter{e, &removed}
	}
	m.Start()
	m.MustCreate(rig.Request("replica", volume.NFS))
	rig.Must(t, m.Pool.Put(rig.Parent+"/replica", volume.PropUUID, otherUUID)) // an unpublished replica of the other pool's volume
	removed.Clear()
	rig.Must(t, m.DrainPool(false))
	m.WantOpened()
	if _, gone := removed.Load(otherUUID); gone {
		t.Error("the drain removed an export of another pool")
	}
}
