package controller_test

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

func contains(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

// lose simulates a reboot of the storage host, which drops all exports, targets and mounts.
func (e *env) lose() {
	e.t.Helper()
	must(e.t, e.LoseExports(true))
	must(e.t, e.LoseConfigfs(context.Background()))
	must(e.t, e.Pool.Reboot(false))
	must(e.t, e.Pool.MountByHand(parent, e.Dir(parent)))
}

// After a reboot the next service exports exactly what is published.
func TestReconcileAfterReboot(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		v := e.create(request("v", protocol))
		e.create(request("closed", protocol))
		e.publish(to(v, nodeA))
		before := append(e.Exports(), e.Targets()...)
		e.lose()
		e.wantOpened()
		e.start()
		e.wantOpened(open(protocol, nodeA))
		if after := append(e.Exports(), e.Targets()...); strings.Join(before, "\n") != strings.Join(after, "\n") {
			t.Errorf("before\n%s\nafter\n%s", strings.Join(before, "\n"), strings.Join(after, "\n"))
		}
	})
}

// A reconcile with nothing to do changes nothing.
func TestReconcileIsQuiet(t *testing.T) {
	e := newEnv(t)
	e.publish(to(e.create(request("v", "iscsi")), nodeA))
	must(t, e.Reconcile(t.Context()))
	e.wantOpened("worker-a")
}

// The exports of missing and unpublished volumes are removed.
func TestReconcileRemovesStrays(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		v := e.create(request("v", protocol))
		e.publish(to(v, nodeA))
		d, err := e.ZFS().Get(t.Context(), parent+"/v")
		must(t, err)
		// The publication disappears outside the driver, as after a rollback of the pool.
		must(t, e.ZFS().Inherit(t.Context(), d.Name, "tarn:node.worker-a"))
		e.start()
		e.wantOpened()
		e.publish(to(v, nodeA))
		e.wantOpened(open(protocol, nodeA))
		// The export is also removed without a restart.
		must(t, e.ZFS().Inherit(t.Context(), d.Name, "tarn:node.worker-a"))
		must(t, e.Reconcile(t.Context()))
		e.wantOpened()
	})
}

// While a pool is unavailable, an unknown export may belong to it and is kept. The export of
// a known, unpublished volume is removed.
func TestStraysWhileAPoolIsAway(t *testing.T) {
	e := newEnv(t)
	e.publish(to(e.create(request("v", "nfs")), nodeA))
	e.publish(to(e.create(request("w", "nfs")), nodeA))
	must(t, e.ZFS().Inherit(t.Context(), parent+"/w", "tarn:node.worker-a"))
	must(t, e.ZFS().UnmountByHand(parent+"/v"))
	must(t, e.ZFS().Destroy(t.Context(), parent+"/v"))
	second(&e.cfg)
	e.start()
	e.wantOpened("v 192.0.2.21 rw")
	must(t, e.Pool.Make("tank/other"))
	must(t, e.Reconcile(t.Context()))
	e.wantOpened()
}

// A volume that cannot be exported does not block the others.
func TestReconcileContinuesAfterAFailure(t *testing.T) {
	e := newEnv(t)
	for _, name := range []string{"a", "b", "c"} {
		e.publish(to(e.create(request(name, "nfs")), nodeA))
	}
	e.lose()
	must(t, e.Pool.MountByHand(parent+"/b", e.Dir("elsewhere")))
	e.start()
	e.wantOpened("a 192.0.2.21 rw", "c 192.0.2.21 rw")
}

// reconciling starts a new service and pauses its first reconcile after the listing. The
// returned function resumes the reconcile and waits for it.
func (e *env) reconciling() (goOn func()) {
	e.t.Helper()
	return e.reconcilingAt(func(cfg *controller.Config, entered chan struct{}, gate <-chan struct{}) {
		cfg.ZFS = &gated{ZFS: cfg.ZFS, verb: "children", gate: gate, entered: entered}
	})
}

// reconcilingAt is like reconciling, but set chooses where the reconcile pauses.
func (e *env) reconcilingAt(set func(cfg *controller.Config, entered chan struct{}, gate <-chan struct{})) (goOn func()) {
	e.t.Helper()
	must(e.t, e.Close())
	entered, gate := make(chan struct{}, 64), make(chan struct{})
	cfg := e.cfg
	set(&cfg, entered, gate)
	cfg.Exporters = e.Exporters(storage.Quiet())
	s, err := controller.New(cfg)
	must(e.t, err)
	e.Service = s
	result := make(chan error, 1)
	go func() { result <- s.Reconcile(context.Background()) }()
	<-entered
	return func() {
		close(gate)
		must(e.t, <-result)
	}
}

// oldTable is a host that delays the result of the first mount table read.
type oldTable struct {
	pool.Host
	once sync.Once
	wait func()
}

func (o *oldTable) Mounts(ctx context.Context) (map[string]string, error) {
	table, err := o.Host.Mounts(ctx)
	o.once.Do(o.wait)
	return table, err
}

// A reconcile rereads the mount table for a volume that an RPC has changed.
func TestReconcileRereadsStaleMounts(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", "nfs"))
	e.publish(to(v, nodeA))
	goOn := e.reconcilingAt(func(cfg *controller.Config, entered chan struct{}, gate <-chan struct{}) {
		cfg.Host = &oldTable{Host: cfg.Host, wait: func() { entered <- struct{}{}; <-gate }}
	})
	must(t, e.Unpublish(t.Context(), v.ID, nodeA))
	e.publish(to(v, nodeA))
	e.lose()
	goOn()
	e.wantOpened("v 192.0.2.21 rw")
	if _, mounted, err := e.Pool.MountedAt(t.Context(), parent+"/v"); err != nil || !mounted {
		t.Errorf("mounted: %t, %v", mounted, err)
	}
}

// A volume that is unpublished after the reconcile's listing is not exported again.
func TestUnpublishDuringReconcileStays(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		v := e.create(request("v", protocol))
		e.publish(to(v, nodeA))
		goOn := e.reconciling()
		must(t, e.Unpublish(t.Context(), v.ID, nodeA))
		e.wantOpened()
		goOn()
		e.wantOpened()
		must(t, e.Delete(t.Context(), v.ID))
	})
}

// A volume that is published after the reconcile's listing keeps its export.
func TestPublishDuringReconcileStays(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		v := e.create(request("v", protocol))
		goOn := e.reconciling()
		e.publish(to(v, nodeA))
		late := e.create(request("late", protocol))
		r := to(late, nodeA)
		e.publish(r)
		before := e.opened()
		goOn()
		e.wantOpened(before...)
	})
}

// If a volume is deleted and recreated during a reconcile, the old export is not restored.
func TestRecreationDuringReconcile(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		v := e.create(request("v", protocol))
		e.publish(to(v, nodeA))
		goOn := e.reconciling()
		must(t, e.Unpublish(t.Context(), v.ID, ""))
		must(t, e.Delete(t.Context(), v.ID))
		e.create(request("v", protocol))
		goOn()
		e.wantOpened()
	})
}
