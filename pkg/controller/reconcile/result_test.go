package reconcile_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// reconcileOnce reconciles and returns the result.
func reconcileOnce(e *rig.Env) report.Reconcile {
	e.T.Helper()
	if err := e.Reconcile(e.T.Context()); err != nil {
		e.T.Logf("reconcile: %v", err)
	}
	return e.Reconciler().Last()
}

func find(t *testing.T, r report.Reconcile, id string) report.Volume {
	t.Helper()
	for _, v := range r.Pools[0].Volumes {
		if v.ID == id {
			return v
		}
	}
	t.Fatalf("%s is not in %+v", id, r.Pools[0].Volumes)
	return report.Volume{}
}

func TestReconcileResult(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("idle", volume.ISCSI))
	n, i := e.MustCreate(rig.Request("n", volume.NFS)), e.MustCreate(rig.Request("i", volume.ISCSI))
	e.MustPublish(rig.To(n, rig.NodeA))
	e.MustPublish(rig.To(i, rig.NodeB))
	_, err := e.CreateSnapshot(t.Context(), "s", n.ID, nil)
	rig.Must(t, err)
	r := reconcileOnce(e)
	if r.Err != nil || r.Ended.IsZero() || r.Passes != 2 || r.Failed != 0 || len(r.Pools) != 1 {
		t.Fatalf("the reconcile result is %+v", r)
	}
	p := r.Pools[0]
	if p.Name != "tank" || p.State != "ONLINE" || p.Err != nil || p.AvailableBytes <= 0 || len(p.Volumes) != 3 || p.Snapshots[volume.NFS] != 1 || p.Deleted != 0 {
		t.Errorf("the pool is %+v", p)
	}
	for _, id := range []string{n.ID, i.ID} {
		if v := find(t, r, id); !v.Exported() || v.SizeBytes != rig.GiB || len(v.Conditions) != 0 || v.Trouble != "" {
			t.Errorf("%s is %+v", id, v)
		}
	}
	if v := find(t, r, "tank/idle"); v.Published() || v.Exported() {
		t.Errorf("the idle one is %+v", v)
	}
	// Correct exports do not count as repairs.
	if len(r.Repairs) != 0 {
		t.Errorf("repairs: %v", r.Repairs)
	}

	rig.Must(t, e.Delete(t.Context(), "tank/idle"))
	rig.Must(t, e.Unpublish(t.Context(), n.ID, rig.NodeA))
	rig.Must(t, e.Delete(t.Context(), n.ID))
	if p := reconcileOnce(e).Pools[0]; p.Deleted != 1 || p.Snapshots[volume.NFS] != 1 || len(p.Volumes) != 1 {
		t.Errorf("after a deletion the pool is %+v", p)
	}
}

// An initiator is counted while the target has its session.
func TestReconcileCountsSessions(t *testing.T) {
	e := rig.New(t, func(c *controller.Config) { c.Pools[0].CHAP = volume.CHAPNone })
	v := e.MustCreate(rig.Request("v", volume.ISCSI))
	info := e.MustPublish(rig.To(v, rig.NodeA))
	session := e.Configfs.Login(info[volume.KeyIQN], info[volume.KeyInitiator], "", "")
	if session == nil {
		t.Fatal("the initiator is refused")
	}
	if seen := find(t, reconcileOnce(e), v.ID); seen.Sessions != 1 {
		t.Errorf("it is %+v", seen)
	}
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	if seen := find(t, reconcileOnce(e), v.ID); seen.Sessions != 0 || session.Alive() {
		t.Errorf("after it was closed it is %+v", seen)
	}
}

func TestReconcileCountsRepairs(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	e.MustPublish(rig.To(v, rig.NodeA))
	rig.Must(t, e.LoseExports(true))
	if r := reconcileOnce(e); r.Repairs[report.RepairedExport] != 1 || !find(t, r, v.ID).Exported() {
		t.Errorf("the reconcile result is %+v", r)
	}
	if r := reconcileOnce(e); r.Repairs[report.RepairedExport] != 1 {
		t.Errorf("counted again: %v", r.Repairs)
	}
	rig.Must(t, e.ZFS().Inherit(t.Context(), rig.Parent+"/v", "tarn:node.worker-a"))
	e.Start() // clears the publication cache
	if r := e.Reconciler().Last(); r.Repairs[report.RemovedExport] != 1 || r.Unwanted[volume.NFS] != 0 {
		t.Errorf("the reconcile result is %+v", r)
	}
}

// A volume whose export fails is reported as published but not exported, with the error.
func TestReconcileReportsExportErrors(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	e.MustPublish(rig.To(v, rig.NodeA))
	rig.Must(t, e.ZFS().Set(t.Context(), rig.Parent+"/v", zfs.Setting{Name: "tarn:node.worker-a", Value: `{"node":"worker-a@nowhere","mode":1,"type":1,"readonly":false}`}))
	if seen := find(t, reconcileOnce(e), v.ID); !seen.Published() || seen.Exported() || seen.Trouble == "" || len(seen.Conditions) == 0 {
		t.Errorf("it is %+v", seen)
	}
}

func TestUnavailablePoolKeepsLastResult(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	e.MustPublish(rig.To(v, rig.NodeA))
	reconcileOnce(e)
	e.Pool.Suspend()
	r := reconcileOnce(e)
	p := r.Pools[0]
	if r.Err == nil || r.Failed != 1 || p.Err == nil || p.State != "SUSPENDED" || len(p.Volumes) != 1 {
		t.Fatalf("the reconcile result is %+v", r)
	}
	if c := p.Volumes[0].Conditions; len(c) != 1 || c[0].Reason != report.PoolSuspended || p.Condition == nil || *p.Condition != c[0] {
		t.Errorf("the conditions are %+v, the pool's is %+v", c, p.Condition)
	}
	e.Pool.Resume()
	if p := reconcileOnce(e).Pools[0]; p.Err != nil || p.Condition != nil || len(p.Volumes[0].Conditions) != 0 {
		t.Errorf("after resuming, the result is %+v", p)
	}
}

// A slow pool is usable. It reports the volumes of the previous reconcile, without
// conditions.
func TestSlowPoolKeepsLastResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		v := e.MustCreate(rig.Request("v", volume.NFS))
		e.MustPublish(rig.To(v, rig.NodeA))
		slow := &slowly{ZFS: e.Config.ZFS, takes: 400 * time.Millisecond}
		slow.verb.Store("")
		e.Config.ZFS = slow
		e.Config.Operation = 300 * time.Millisecond
		e.Start()
		reconcileOnce(e)
		slow.verb.Store("children")
		p := reconcileOnce(e).Pools[0]
		if p.Err != nil || p.Unlisted == nil || len(p.Volumes) != 1 || len(p.Volumes[0].Conditions) != 0 {
			t.Errorf("the pool is %+v", p)
		}
		// The conditions of an outage are cleared once the pool is merely slow.
		e.Pool.Suspend()
		reconcileOnce(e)
		e.Pool.Resume()
		if p := reconcileOnce(e).Pools[0]; p.Unlisted == nil || len(p.Volumes) != 1 || len(p.Volumes[0].Conditions) != 0 {
			t.Errorf("after it was away it is %+v", p)
		}
	})
}

// Changes by concurrent RPCs count neither as problems nor as repairs.
func TestConcurrentCallsAreNotReportedAsProblems(t *testing.T) {
	e := rig.New(t)
	opens, closes := e.MustCreate(rig.Request("opens", volume.NFS)), e.MustCreate(rig.Request("closes", volume.NFS))
	e.MustPublish(rig.To(closes, rig.NodeA))
	entered, unblock, ended := make(chan struct{}, 8), make(chan struct{}), make(chan struct{})
	e.Config.ZFS = &rig.BlockingZFS{ZFS: e.Config.ZFS, Verb: "snapshots", Unblock: unblock, Entered: entered}
	rig.Must(t, e.Close())
	s, err := controller.New(withExporters(e))
	rig.Must(t, err)
	defer s.Close()
	go func() { _ = s.Reconcile(context.Background()); close(ended) }()
	<-entered // the volumes are listed
	_, err = s.Publish(t.Context(), rig.To(opens, rig.NodeA))
	rig.Must(t, err)
	rig.Must(t, s.Unpublish(t.Context(), closes.ID, rig.NodeA))
	close(unblock)
	<-ended
	r := s.Reconciler().Last()
	if o := find(t, r, opens.ID); o.Export != report.ExportNone || len(o.Conditions) != 0 {
		t.Errorf("what was opened is %+v", o)
	}
	if c := find(t, r, closes.ID); !c.Exported() || len(c.Conditions) != 0 {
		t.Errorf("what was closed is %+v", c)
	}
	if len(r.Repairs) != 0 {
		t.Errorf("repairs: %v", r.Repairs)
	}
	rig.Must(t, s.Reconcile(t.Context()))
	r = s.Reconciler().Last()
	if o, c := find(t, r, opens.ID), find(t, r, closes.ID); !o.Exported() || c.Published() || c.Export != report.ExportNone || len(r.Repairs) != 0 {
		t.Errorf("the next reconcile saw %+v and %+v, and repaired %v", o, c, r.Repairs)
	}
}

// Last does not wait for a hanging reconcile.
func TestLastDoesNotWaitForAPool(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	reconcileOnce(e)
	entered, unblock, ended := make(chan struct{}, 8), make(chan struct{}), make(chan struct{})
	e.Config.ZFS = &rig.BlockingZFS{ZFS: e.Config.ZFS, Verb: "get " + rig.Parent, Unblock: unblock, Entered: entered}
	rig.Must(t, e.Close())
	s, err := controller.New(withExporters(e))
	rig.Must(t, err)
	defer s.Close()
	go func() { _ = s.Reconcile(context.Background()); close(ended) }()
	<-entered
	if r := s.Reconciler().Last(); !r.Ended.IsZero() || len(s.Pools().Operations()) == 0 || s.Reconciler().Stuck() != nil {
		t.Errorf("the reconcile result is %+v, running %v", r, s.Pools().Operations())
	}
	close(unblock)
	<-ended
	if r := s.Reconciler().Last(); len(r.Pools[0].Volumes) != 1 || r.Pools[0].Volumes[0].ID != v.ID {
		t.Errorf("the reconcile result is %+v", r)
	}
}

func withExporters(e *rig.Env) controller.Config {
	cfg := e.Config
	cfg.Exporters = e.Exporters(storage.Quiet())
	return cfg
}

// keeps is an exporter that removes nothing.
type keeps struct{ export.Exporter }

func (keeps) Remove(context.Context, string) error { return fault.New(fault.Unavailable, "it is busy") }

// Every reconcile counts the exports that it cannot remove.
func TestUnwantedExportsAreCounted(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", volume.NFS)), rig.NodeA))
	rig.Must(t, e.ZFS().Inherit(t.Context(), rig.Parent+"/v", "tarn:node.worker-a"))
	exporters := e.Exporters(storage.Quiet())
	e.Config.Exporters = map[string]export.Exporter{volume.NFS: keeps{exporters[volume.NFS]}}
	e.Start()
	for range 2 {
		if r := reconcileOnce(e); r.Unwanted[volume.NFS] != 1 || r.Repairs[report.RemovedExport] != 0 {
			t.Errorf("the reconcile result is %+v", r)
		}
	}
}

// A published volume whose dataset disappears is reported until it returns. A deleted volume
// is not reported.
func TestLostVolumesAreReported(t *testing.T) {
	e := rig.New(t)
	gone, deleted := e.MustCreate(rig.Request("gone", volume.NFS)), e.MustCreate(rig.Request("deleted", volume.ISCSI))
	e.MustPublish(rig.To(gone, rig.NodeA))
	e.MustPublish(rig.To(deleted, rig.NodeA))
	if r := reconcileOnce(e); len(r.Lost) != 0 {
		t.Fatalf("lost: %+v", r.Lost)
	}
	rig.Must(t, e.Unpublish(t.Context(), deleted.ID, rig.NodeA))
	rig.Must(t, e.Delete(t.Context(), deleted.ID))
	rig.Must(t, e.ZFS().Rename(t.Context(), rig.Parent+"/gone", "tank/aside"))
	for range 2 {
		if r := reconcileOnce(e); len(r.Lost) != 1 || r.Lost[0].ID != gone.ID || r.Lost[0].UUID == "" {
			t.Errorf("lost: %+v", r.Lost)
		}
	}
	rig.Must(t, e.ZFS().Rename(t.Context(), "tank/aside", rig.Parent+"/gone"))
	if r := reconcileOnce(e); len(r.Lost) != 0 {
		t.Errorf("when it is back: %+v", r.Lost)
	}
}

func TestAServerThatNoVolumeNeedsIsNoProblem(t *testing.T) {
	e := rig.New(t, rig.Only(volume.NFS), func(c *controller.Config) { c.Exporters[volume.ISCSI] = rig.NopExporter{} })
	wantFailed := func(what string, want bool) {
		t.Helper()
		result := reconcileOnce(e)
		problems := status.Host{Reconcile: &result}.Problems(time.Now())
		if got := slices.ContainsFunc(problems, func(p status.Problem) bool { return p.Reason == status.LastCheckFailed }); got != want {
			t.Errorf("%s: the problems are %+v", what, problems)
		}
	}
	e.MustCreate(rig.Request("share", volume.NFS))
	iscsi := e.Config.Exporters[volume.ISCSI]
	e.Config.Exporters[volume.ISCSI] = rig.DownExporter{}
	wantFailed("without a disk", false)

	e.Config.Exporters[volume.ISCSI] = iscsi
	e.MustCreate(rig.With(rig.Request("local", volume.ISCSI), "localAccess", "true"))
	e.Config.Exporters[volume.ISCSI] = rig.DownExporter{}
	wantFailed("with a disk for local access", false)

	e.Config.Exporters[volume.ISCSI] = iscsi
	e.MustCreate(rig.Request("disk", volume.ISCSI))
	e.Config.Exporters[volume.ISCSI] = rig.DownExporter{}
	wantFailed("with a disk", true)

	e.Config.Exporters[volume.ISCSI] = iscsi
	e.DeleteAll("share", "local", "disk")
	e.Config.Exporters[volume.ISCSI], e.Config.Exporters[volume.NFS] = rig.DownExporter{}, rig.DownExporter{}
	wantFailed("without any server", true)
}
