package controller_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// moving is a host with a movable pool. One NFS and one iSCSI volume are published.
type moving struct {
	*env
	importID atomic.Value
	// guid replaces the command that reads the GUID.
	guid        atomic.Pointer[func() (string, error)]
	share, disk volume.Volume
	// missing and await determine how the nodes behave.
	missing []string
	await   func() error
	// awaited lists the nodes that the last drain waited for.
	awaited []string
}

func (m *moving) ImportID(string) (string, error) { return m.importID.Load().(string), nil }
func (m *moving) PoolProperty(context.Context, string, string) (string, error) {
	return (*m.guid.Load())()
}
func (*moving) ReleasePool(context.Context, []string) error { return nil }

func (m *moving) Missing(nodes []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return !slices.Contains(m.missing, n) })
}

func (m *moving) Await(_ context.Context, _, nodes []string) error {
	m.awaited = nodes
	return m.await()
}

func newMoving(t *testing.T, change ...func(*controller.Config)) *moving {
	m := &moving{await: func() error { return nil }}
	m.importID.Store("first")
	m.setGUID("42", nil)
	m.env = newEnv(t, append(change, func(c *controller.Config) { c.Movable = m })...)
	m.share, m.disk = m.create(request("share", volume.NFS)), m.create(request("disk", volume.ISCSI))
	m.publish(to(m.share, nodeA))
	m.publish(to(m.disk, nodeB))
	return m
}

func (m *moving) setGUID(guid string, err error) {
	m.guid.Store(new(func() (string, error) { return guid, err }))
}

func (m *moving) drain(force bool) error {
	_, err := m.Mover().Drain(m.t.Context(), move.DrainRequest{Pool: "tank", Timeout: time.Minute, Force: force}, m, func(string) {})
	return err
}

// wantStates checks the reported states of iSCSI and NFS, in this order.
func (m *moving) wantStates(want string) {
	m.t.Helper()
	var got []string
	for _, r := range m.Mover().Reports(m.t.Context()) {
		got = append(got, string(r.State))
	}
	if strings.Join(got, " ") != want {
		m.t.Errorf("the states are %q, want %q", got, want)
	}
}

func (m *moving) wantExported() {
	m.t.Helper()
	m.wantOpened("share 192.0.2.21 rw", "worker-b")
}

func (m *moving) wantServed() {
	m.t.Helper()
	m.wantStates("online online")
	m.wantExported()
	m.publish(to(m.share, nodeA))
}

func TestReportsFollowThePoolWithoutCommands(t *testing.T) {
	m := newMoving(t)
	calls := m.Pool.Calls()
	for state, want := range map[string]string{"ONLINE": "online", "DEGRADED": "degraded", "SUSPENDED": "suspended", "FAULTED": "faulted", "": "exported"} {
		m.Pool.SetState(state)
		m.wantStates(want + " " + want)
	}
	r := m.Mover().Reports(t.Context())
	if got := fmt.Sprintln(r[0].Addresses, r[1].Addresses, r[0].GUID, m.Pool.Calls()-calls); got != "[192.0.2.10:3260] [192.0.2.10:2049] 42 0\n" {
		t.Errorf("addresses, GUID and number of commands: %s", got)
	}
}

func TestReportsHaveTheCurrentGUID(t *testing.T) {
	m := newMoving(t)
	want := func(want string) {
		t.Helper()
		if r := m.Mover().Reports(t.Context())[0]; r.GUID+" "+r.Import != want {
			t.Errorf("the GUID and the import are %q and %q, want %q", r.GUID, r.Import, want)
		}
	}
	m.setGUID("", errors.New("zpool fails"))
	must(t, m.Reconcile(t.Context()))
	want("42 first")
	m.setGUID("43", nil)
	must(t, m.Reconcile(t.Context()))
	want("43 first")

	m.guid.Store(new(func() (string, error) {
		m.importID.Store("second")
		return "44", nil
	}))
	_ = m.Reconcile(t.Context()) // the new import can interrupt it
	want(" second")

	m.setGUID("45", nil)
	must(t, m.Reconcile(t.Context()))
	m.setGUID("46", nil)
	must(t, m.drain(false))
	want("46 second")
}

func TestRestartNeverReportsAWorkingPoolAsUnhealthy(t *testing.T) {
	m := newMoving(t)
	m.Pool.CutAfter(0, errors.New("zfs fails"))
	m.start()
	m.wantStates("")
	m.Pool.Heal()
	must(t, m.Reconcile(t.Context()))
	m.wantServed()
}

func TestDrainLastsUntilTheNextImport(t *testing.T) {
	m := newMoving(t)
	m.await = func() error {
		must(t, m.Reconcile(t.Context()))
		m.wantStates("draining draining")
		m.wantExported() // until the nodes have acknowledged
		return nil
	}
	must(t, m.drain(false))
	if _, mounted, _ := m.Pool.MountedAt(t.Context(), parent+"/share"); mounted {
		t.Error("the NFS volume is still mounted")
	}
	m.start()
	m.wantOpened()
	m.wantStates("draining draining")
	wantKind(t, m.Unpublish(t.Context(), m.disk.ID, nodeB), fault.Unavailable, "--undo")

	m.await = func() error { return errors.New("late") }
	wantKind(t, m.drain(false), fault.Unavailable)
	m.wantStates("draining draining") // a failed repetition must not end the drain

	m.importID.Store("second")
	m.Pool.SetMounting(true)
	must(t, m.Reconcile(t.Context()))
	m.wantStates("restoring restoring")
	m.Pool.SetMounting(false)
	must(t, m.Reconcile(t.Context()))
	m.wantServed()
	m.start()
	m.wantServed()
}

func TestDrainNeedsTheNodesUnlessForced(t *testing.T) {
	m := newMoving(t)
	m.await = func() error { return errors.New("worker-a is late") }
	wantKind(t, m.drain(false), fault.Unavailable, "worker-a is late", "not drained")
	m.wantServed()
	if !slices.Equal(m.awaited, []string{"worker-a", "worker-b"}) {
		t.Errorf("the drain waited for %q", m.awaited)
	}
	m.start()
	m.missing = []string{"worker-b"}
	wantKind(t, m.drain(false), fault.Precondition, "worker-b", "--force")
	m.wantServed()

	must(t, m.drain(true))
	if !slices.Equal(m.awaited, []string{"worker-a"}) {
		t.Errorf("the forced drain waited for %q", m.awaited)
	}
	m.wantOpened()
	_, err := m.Mover().UndoDrain(t.Context(), "tank")
	must(t, err)
	m.wantStates("restoring restoring")
	must(t, m.Reconcile(t.Context()))
	m.wantServed()
}

func TestDrainRefusesWhatCannotMove(t *testing.T) {
	_, err := newEnv(t).Mover().Drain(t.Context(), move.DrainRequest{Pool: "tank"}, nil, nil)
	wantKind(t, err, fault.Precondition, "--directory-address")
	_, err = newMoving(t).Mover().UndoDrain(t.Context(), "tnak")
	wantKind(t, err, fault.NotFound, "use one of tank")
}

// pausedZFS pauses the creation of the volume "slow".
type pausedZFS struct {
	pool.ZFS
	began, proceed chan struct{}
}

func (z pausedZFS) Create(ctx context.Context, s zfs.Spec) error {
	if s.Name == parent+"/slow" {
		close(z.began)
		<-z.proceed
	}
	return z.ZFS.Create(ctx, s)
}

func TestDrainLetsRunningCallsEnd(t *testing.T) {
	began, proceed := make(chan struct{}), make(chan struct{})
	m := newMoving(t, func(c *controller.Config) { c.ZFS, c.Operation = pausedZFS{c.ZFS, began, proceed}, time.Minute })
	var calls sync.WaitGroup
	var created, drained error
	calls.Go(func() { _, created = m.Create(t.Context(), request("slow", volume.NFS)) })
	<-began
	_, err := m.Mover().Drain(t.Context(), move.DrainRequest{Pool: "tank", Timeout: time.Millisecond, Force: true}, m, func(string) {})
	wantKind(t, err, fault.Busy, "CreateVolume is still running")

	calls.Go(func() { drained = m.drain(false) })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for err = nil; err == nil; {
		_, err = m.Get(ctx, m.disk.ID)
	}
	wantKind(t, err, fault.Unavailable, "drained")
	m.wantStates("online online")
	close(proceed)
	calls.Wait()
	must(t, errors.Join(created, drained))
}

func TestStandbyIsQuietAndKnowsNoVolume(t *testing.T) {
	m := newMoving(t, func(c *controller.Config) { c.StaleAfter = time.Hour })
	ctx := t.Context()
	must(t, m.Reconcile(ctx))
	m.importID.Store("")
	m.Pool.SetState("")
	calls := m.Pool.Calls()
	must(t, m.Reconcile(ctx))
	m.wantStates("exported exported")
	m.wantExported()
	if last := m.Reconciler().Last(); !m.Mover().Standby() || len(last.Pools)+len(last.Lost) > 0 || m.Pool.Calls() != calls {
		t.Errorf("standby is %t after %d commands, with the result %+v", m.Mover().Standby(), m.Pool.Calls()-calls, last)
	}
	_, health := m.Health(ctx, m.disk.ID)
	_, got := m.Get(ctx, "tank/other")
	_, _, listed := m.List(ctx, 0, "")
	for _, err := range []error{
		health, got, listed, m.drain(true), m.Delete(ctx, "tank/other"),
		m.Unpublish(ctx, m.disk.ID, nodeB), m.DeleteSnapshot(ctx, "tank/other@s"),
	} {
		wantKind(t, err, fault.Unavailable, "not imported")
	}
	m.cfg.StaleAfter = 0
	m.start()
	m.wantOpened()
}

// brokenExporter cannot export the volume "disk".
type brokenExporter struct{ nothing }

func (brokenExporter) Ensure(_ context.Context, v export.Volume) error {
	if v.ID == "tank/disk" {
		return errors.New("broken")
	}
	return nil
}

func TestBrokenVolumeDelaysItsProtocolForALimitedTime(t *testing.T) {
	m := newMoving(t)
	m.cfg.Exporters = map[string]export.Exporter{volume.NFS: nothing{}, volume.ISCSI: brokenExporter{}}
	m.start()
	m.importID.Store("second")
	for range 10 {
		must(t, m.Reconcile(t.Context()))
		m.wantStates("restoring online") // no other volume waits
	}
	m.publish(to(m.create(request("good", volume.ISCSI)), nodeA))
	m.importID.Store("third")
	for _, want := range append(slices.Repeat([]string{"restoring online"}, 5), "online online") {
		must(t, m.Reconcile(t.Context()))
		m.wantStates(want)
	}
}

func (z pausedZFS) Copy(ctx context.Context, snapshot string, s zfs.Spec) error {
	close(z.began)
	<-z.proceed
	return z.ZFS.Copy(ctx, snapshot, s)
}

func TestDrainWaitsForACopyOutOfThePool(t *testing.T) {
	began, proceed := make(chan struct{}), make(chan struct{})
	m := &moving{await: func() error { return nil }}
	m.importID.Store("first")
	m.env = newEnv(t, second, func(c *controller.Config) {
		c.Movable, c.ZFS, c.Operation = m, pausedZFS{c.ZFS, began, proceed}, time.Minute
	})
	must(t, m.Pool.Make("tank/other"))
	must(t, m.Reconcile(t.Context()))
	m.create(request("v", volume.NFS))
	copied := make(chan error, 1)
	go func() {
		_, err := m.Create(t.Context(), with(full(request("c", volume.NFS), ofVolume("tank/v")), "pool", "other"))
		copied <- err
	}()
	select {
	case <-began:
	case err := <-copied:
		t.Fatalf("the copy did not start: %v", err)
	}
	_, err := m.Mover().Drain(t.Context(), move.DrainRequest{Pool: "tank", Timeout: time.Millisecond}, m, func(string) {})
	close(proceed)
	must(t, <-copied)
	wantKind(t, err, fault.Busy, `copy from pool "tank"`, "not drained")
	must(t, m.drain(false))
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
	m := newMoving(t)
	var removed sync.Map
	m.cfg.Exporters = m.Exporters(storage.Quiet())
	for protocol, e := range m.cfg.Exporters {
		m.cfg.Exporters[protocol] = sharedExporter{e, &removed}
	}
	m.start()
	m.create(request("replica", volume.NFS))
	must(t, m.Pool.Put(parent+"/replica", volume.PropUUID, otherUUID)) // an unpublished replica of the other pool's volume
	removed.Clear()
	must(t, m.drain(false))
	m.wantOpened()
	if _, gone := removed.Load(otherUUID); gone {
		t.Error("the drain removed an export of another pool")
	}
}
