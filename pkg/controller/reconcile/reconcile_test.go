package reconcile_test

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

func contains(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

// loseExports simulates a reboot of the storage host, which drops all exports, targets and mounts.
func loseExports(e *rig.Env) {
	e.T.Helper()
	rig.Must(e.T, e.LoseExports(true))
	rig.Must(e.T, e.LoseConfigfs(context.Background()))
	rig.Must(e.T, e.Pool.Reboot(false))
	rig.Must(e.T, e.Pool.MountByHand(rig.Parent, e.Dir(rig.Parent)))
}

// After a reboot the next service exports exactly what is published.
func TestReconcileAfterReboot(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		e.MustCreate(rig.Request("closed", protocol))
		e.MustPublish(rig.To(v, rig.NodeA))
		before := append(e.Exports(), e.Targets()...)
		loseExports(e)
		e.WantOpened()
		e.Start()
		e.WantOpened(rig.Opening(protocol, rig.NodeA))
		if after := append(e.Exports(), e.Targets()...); strings.Join(before, "\n") != strings.Join(after, "\n") {
			t.Errorf("before\n%s\nafter\n%s", strings.Join(before, "\n"), strings.Join(after, "\n"))
		}
	})
}

// A reconcile with nothing to do changes nothing.
func TestReconcileIsQuiet(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "iscsi")), rig.NodeA))
	rig.Must(t, e.Reconcile(t.Context()))
	e.WantOpened("worker-a")
}

// The exports of missing and unpublished volumes are removed.
func TestReconcileRemovesStrays(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		e.MustPublish(rig.To(v, rig.NodeA))
		d, err := e.ZFS().Get(t.Context(), rig.Parent+"/v")
		rig.Must(t, err)
		// The publication disappears outside the driver, as after a rollback of the pool.
		rig.Must(t, e.ZFS().Inherit(t.Context(), d.Name, "tarn:node.worker-a"))
		e.Start()
		e.WantOpened()
		e.MustPublish(rig.To(v, rig.NodeA))
		e.WantOpened(rig.Opening(protocol, rig.NodeA))
		// The export is also removed without a restart.
		rig.Must(t, e.ZFS().Inherit(t.Context(), d.Name, "tarn:node.worker-a"))
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantOpened()
	})
}

// While a pool is unavailable, an unknown export may belong to it and is kept. The export of
// a known, unpublished volume is removed.
func TestStraysWhileAPoolIsAway(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "nfs")), rig.NodeA))
	e.MustPublish(rig.To(e.MustCreate(rig.Request("w", "nfs")), rig.NodeA))
	rig.Must(t, e.ZFS().Inherit(t.Context(), rig.Parent+"/w", "tarn:node.worker-a"))
	rig.Must(t, e.ZFS().UnmountByHand(rig.Parent+"/v"))
	rig.Must(t, e.ZFS().Destroy(t.Context(), rig.Parent+"/v"))
	rig.SecondPool(&e.Config)
	e.Start()
	e.WantOpened("v 192.0.2.21 rw")
	rig.Must(t, e.Pool.Make("tank/other"))
	rig.Must(t, e.Reconcile(t.Context()))
	e.WantOpened()
}

// A volume that cannot be exported does not block the others.
func TestReconcileContinuesAfterAFailure(t *testing.T) {
	e := rig.New(t)
	for _, name := range []string{"a", "b", "c"} {
		e.MustPublish(rig.To(e.MustCreate(rig.Request(name, "nfs")), rig.NodeA))
	}
	loseExports(e)
	rig.Must(t, e.Pool.MountByHand(rig.Parent+"/b", e.Dir("elsewhere")))
	e.Start()
	e.WantOpened("a 192.0.2.21 rw", "c 192.0.2.21 rw")
}

// reconciling starts a new service and pauses its first reconcile after the listing. The
// returned function resumes the reconcile and waits for it.
func reconciling(e *rig.Env) (goOn func()) {
	e.T.Helper()
	return reconcilingAt(e, func(cfg *controller.Config, entered chan struct{}, unblock <-chan struct{}) {
		cfg.ZFS = &rig.BlockingZFS{ZFS: cfg.ZFS, Verb: "children", Unblock: unblock, Entered: entered}
	})
}

// reconcilingAt is like reconciling, but set chooses where the reconcile pauses.
func reconcilingAt(e *rig.Env, set func(cfg *controller.Config, entered chan struct{}, unblock <-chan struct{})) (goOn func()) {
	e.T.Helper()
	rig.Must(e.T, e.Close())
	entered, unblock := make(chan struct{}, 64), make(chan struct{})
	cfg := e.Config
	set(&cfg, entered, unblock)
	cfg.Exporters = e.Exporters(storage.Quiet())
	s, err := controller.New(cfg)
	rig.Must(e.T, err)
	e.Service = s
	result := make(chan error, 1)
	go func() { result <- s.Reconcile(context.Background()) }()
	<-entered
	return func() {
		close(unblock)
		rig.Must(e.T, <-result)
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
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	e.MustPublish(rig.To(v, rig.NodeA))
	goOn := reconcilingAt(e, func(cfg *controller.Config, entered chan struct{}, unblock <-chan struct{}) {
		cfg.Host = &oldTable{Host: cfg.Host, wait: func() { entered <- struct{}{}; <-unblock }}
	})
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	e.MustPublish(rig.To(v, rig.NodeA))
	loseExports(e)
	goOn()
	e.WantOpened("v 192.0.2.21 rw")
	if _, mounted, err := e.Pool.MountedAt(t.Context(), rig.Parent+"/v"); err != nil || !mounted {
		t.Errorf("mounted: %t, %v", mounted, err)
	}
}

// A volume that is unpublished after the reconcile's listing is not exported again.
func TestUnpublishDuringReconcileStays(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		e.MustPublish(rig.To(v, rig.NodeA))
		goOn := reconciling(e)
		rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
		e.WantOpened()
		goOn()
		e.WantOpened()
		rig.Must(t, e.Delete(t.Context(), v.ID))
	})
}

// A volume that is published after the reconcile's listing keeps its export.
func TestPublishDuringReconcileStays(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		goOn := reconciling(e)
		e.MustPublish(rig.To(v, rig.NodeA))
		late := e.MustCreate(rig.Request("late", protocol))
		r := rig.To(late, rig.NodeA)
		e.MustPublish(r)
		before := e.Opened()
		goOn()
		e.WantOpened(before...)
	})
}

// If a volume is deleted and recreated during a reconcile, the old export is not restored.
func TestRecreationDuringReconcile(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		e.MustPublish(rig.To(v, rig.NodeA))
		goOn := reconciling(e)
		rig.Must(t, e.Unpublish(t.Context(), v.ID, ""))
		rig.Must(t, e.Delete(t.Context(), v.ID))
		e.MustCreate(rig.Request("v", protocol))
		goOn()
		e.WantOpened()
	})
}
