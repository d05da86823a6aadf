package pool_test

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
	"github.com/tarn-csi/tarn/test/poll"
)

// A missing pool is reported, does not affect other pools, and is used once it is imported.
func TestPoolAppears(t *testing.T) {
	e := rig.New(t, rig.SecondPool)
	rig.WantKind(t, e.Reconcile(t.Context()), fault.Unavailable, `"other"`, "zfs create tank/other")
	v := e.MustCreate(rig.Request("v", "nfs"))
	e.MustPublish(rig.To(v, rig.NodeA))
	e.WantOpened("v 192.0.2.21 rw")
	_, err := e.Create(t.Context(), rig.With(rig.Request("w", "nfs"), "pool", "other"))
	rig.WantKind(t, err, fault.Unavailable, "other")
	// Its volumes must not be reported as deleted.
	rig.WantKind(t, e.Delete(t.Context(), "other/w"), fault.Unavailable)
	rig.WantKind(t, e.Unpublish(t.Context(), "other/w", rig.NodeA), fault.Unavailable)
	_, _, err = e.List(t.Context(), 0, "")
	rig.WantKind(t, err, fault.Unavailable)

	rig.Must(t, e.Pool.Make("tank/other"))
	rig.Must(t, e.Reconcile(t.Context()))
	w := e.MustCreate(rig.With(rig.Request("w", "nfs"), "pool", "other"))
	if w.ID != "other/w" {
		t.Errorf("id %s", w.ID)
	}
}

// Ready uses the last reconcile and never blocks. One missing pool does not make the driver
// unready.
func TestReadyWithOneOfTwoPools(t *testing.T) {
	e := rig.New(t, rig.SecondPool)
	rig.WantKind(t, e.Ready(), fault.Unavailable, "starting")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { e.Run(ctx); close(ended) }()
	poll.Retry(t, "readiness", e.Ready)
	_, err := e.Create(t.Context(), rig.With(rig.Request("w", "nfs"), "pool", "other"))
	rig.WantKind(t, err, fault.Unavailable, `"other"`)
	e.MustCreate(rig.Request("v", "nfs"))
	cancel()
	<-ended
}

// Only one process at a time can serve a parent.
func TestSecondProcess(t *testing.T) {
	e := rig.New(t)
	cfg := e.Config
	cfg.Exporters = e.Exporters(storage.Quiet())
	s, err := controller.New(cfg)
	rig.Must(t, err)
	rig.WantKind(t, s.Reconcile(t.Context()), fault.Unavailable, "another process serves parent "+rig.Parent)
	_, err = s.Create(t.Context(), rig.Request("v", "nfs"))
	rig.WantKind(t, err, fault.Unavailable)
	e.WantDatasets()
	rig.Must(t, e.Close())
	rig.Must(t, s.Reconcile(t.Context()))
	_, err = s.Create(t.Context(), rig.Request("v", "nfs"))
	rig.Must(t, err)
	rig.Must(t, s.Close())
}

// A parent belongs to one driver name.
func TestOtherDriver(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	e.Config.Driver = "csi.other.example"
	e.Start()
	rig.WantKind(t, e.Reconcile(t.Context()), fault.Precondition, rig.Driver, "--driver-name")
	_, err := e.Create(t.Context(), rig.Request("w", "nfs"))
	rig.WantKind(t, err, fault.Precondition, rig.Driver)
	rig.WantKind(t, e.Delete(t.Context(), "tank/v"), fault.Precondition)
	e.WantDatasets("v")
}

// The parent is mounted before its volumes, because `zfs mount -a` would otherwise hide
// them.
func TestParentIsMountedFirst(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	e.MustPublish(rig.To(v, rig.NodeA))
	rig.Must(t, e.LoseExports(false))
	rig.Must(t, e.Pool.Reboot(false))
	if mounts, _ := e.Pool.Mounts(t.Context()); mounts[rig.Parent] != "" {
		t.Fatal("the parent is mounted already")
	}
	e.Start()
	mounts, err := e.Pool.Mounts(t.Context())
	rig.Must(t, err)
	if mounts[rig.Parent] != e.Dir("tank/csi") || mounts[rig.Parent+"/v"] != e.Dir("tank/csi/v") {
		t.Errorf("mounted: %q", mounts)
	}
	e.WantOpened("v 192.0.2.21 rw")
}

// The parent's ancestors are mounted first after `zpool import -N`. Ancestors that ZFS would
// not mount there are skipped.
func TestAncestorsAreMountedFirst(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(e *rig.Env) error
		mounted bool
	}{
		"canmount=on":        {func(*rig.Env) error { return nil }, true},
		"canmount=noauto":    {func(e *rig.Env) error { return e.Pool.Put("tank", "canmount", "noauto") }, false},
		"a directory in use": {func(e *rig.Env) error { return os.MkdirAll(filepath.Join(e.Dir("tank"), "other"), 0o755) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t)
			e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "nfs")), rig.NodeA))
			rig.Must(t, e.LoseExports(false))
			rig.Must(t, e.Pool.Reboot(false))
			rig.Must(t, e.Pool.UnmountByHand("tank"))
			rig.Must(t, c.prepare(e))
			e.Start()
			mounts, err := e.Pool.Mounts(t.Context())
			rig.Must(t, err)
			want := map[string]string{rig.Parent: e.Dir("tank/csi"), rig.Parent + "/v": e.Dir("tank/csi/v")}
			if c.mounted {
				want["tank"] = e.Dir("tank")
			}
			if !maps.Equal(mounts, want) {
				t.Errorf("mounted: %q, want %q", mounts, want)
			}
			e.WantOpened("v 192.0.2.21 rw")
		})
	}
}

// Nothing is mounted during an import, because the import's mounts would hide it.
func TestParentWaitsForAnImport(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "nfs")), rig.NodeA))
	rig.Must(t, e.LoseExports(false))
	rig.Must(t, e.Pool.Reboot(false))
	e.Pool.SetMounting(true)
	e.Start()
	rig.WantKind(t, e.Reconcile(t.Context()), fault.Unavailable, "zpool import")
	_, err := e.Create(t.Context(), rig.Request("w", "nfs"))
	rig.WantKind(t, err, fault.Unavailable, "zpool import")
	if mounts, _ := e.Pool.Mounts(t.Context()); mounts[rig.Parent]+mounts[rig.Parent+"/v"] != "" {
		t.Errorf("mounted: %q", mounts)
	}
	rig.Must(t, e.Pool.MountByHand(rig.Parent, e.Dir(rig.Parent))) // by the import, which is still running
	rig.Must(t, e.Reconcile(t.Context()))
	e.WantOpened("v 192.0.2.21 rw")
}

// The pool is usable even if the parent is not meant to be mounted or its mount point is
// occupied.
func TestParentThatIsNotMounted(t *testing.T) {
	for name, prepare := range map[string]func(e *rig.Env) error{
		"canmount=off": func(e *rig.Env) error { return e.Pool.Put(rig.Parent, "canmount", "off") },
		"a directory in use": func(e *rig.Env) error {
			return os.MkdirAll(filepath.Join(e.Dir("tank/csi"), "other"), 0o755)
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t)
			rig.Must(t, e.Pool.UnmountByHand(rig.Parent))
			rig.Must(t, prepare(e))
			e.Start()
			mounts, err := e.Pool.Mounts(t.Context())
			rig.Must(t, err)
			if mounts[rig.Parent] != "" {
				t.Errorf("the parent is mounted at %s", mounts[rig.Parent])
			}
			e.MustPublish(rig.To(e.MustCreate(rig.Request("v", "nfs")), rig.NodeA))
		})
	}
}

// A one-off command can open a pool only if no other process serves it.
func TestOpenIsExclusive(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	e.MustPublish(rig.To(v, rig.NodeA))
	cfg := e.Config
	cfg.Exporters = e.Exporters(storage.Quiet())
	other, err := controller.New(cfg)
	rig.Must(t, err)
	rig.WantKind(t, other.Pools().OpenFor(t.Context(), v.ID), fault.Unavailable, "another process serves")
	rig.WantKind(t, other.Unpublish(t.Context(), v.ID, rig.NodeA), fault.Unavailable)
	rig.WantKind(t, other.Pools().OpenFor(t.Context(), "nopool/v"), fault.NotFound)
	e.WantOpened("v 192.0.2.21 rw")
	rig.Must(t, e.Close())
	rig.Must(t, other.Pools().OpenFor(t.Context(), v.ID))
	rig.Must(t, other.Unpublish(t.Context(), v.ID, rig.NodeA))
	e.WantOpened()
	rig.Must(t, other.Close())
}

// A failed server does not affect the other protocol.
func TestReadyWithOneOfTwoProtocols(t *testing.T) {
	for name, c := range map[string]struct {
		exporters map[string]export.Exporter
		ready     bool
	}{
		"one of two": {map[string]export.Exporter{volume.NFS: rig.DownExporter{}, volume.ISCSI: rig.NopExporter{}}, true},
		"none":       {map[string]export.Exporter{volume.NFS: rig.DownExporter{}, volume.ISCSI: rig.DownExporter{}}, false},
		"the only":   {map[string]export.Exporter{volume.ISCSI: rig.DownExporter{}}, false},
	} {
		e := rig.New(t, func(cfg *controller.Config) { cfg.Exporters = c.exporters })
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { e.Run(ctx); close(ended) }()
		var err error
		poll.Until(t, "the end of the start", func() bool { err = e.Ready(); return err == nil || !strings.Contains(err.Error(), "starting") })
		cancel()
		<-ended
		if (err == nil) != c.ready {
			t.Errorf("%s: %v", name, err)
		}
	}
}
