package controller_test

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// second adds a second pool, whose parent may be missing.
func second(c *controller.Config) {
	p := c.Pools[0]
	p.Name, p.Parent = "other", "tank/other"
	c.Pools = append(c.Pools, p)
}

// A missing pool is reported, does not affect other pools, and is used once it is imported.
func TestPoolAppears(t *testing.T) {
	e := newEnv(t, second)
	wantKind(t, e.Reconcile(t.Context()), fault.Unavailable, `"other"`, "zfs create tank/other")
	v := e.create(request("v", "nfs"))
	e.publish(to(v, nodeA))
	e.wantOpened("v 192.0.2.21 rw")
	_, err := e.Create(t.Context(), with(request("w", "nfs"), "pool", "other"))
	wantKind(t, err, fault.Unavailable, "other")
	// Its volumes must not be reported as deleted.
	wantKind(t, e.Delete(t.Context(), "other/w"), fault.Unavailable)
	wantKind(t, e.Unpublish(t.Context(), "other/w", nodeA), fault.Unavailable)
	_, _, err = e.List(t.Context(), 0, "")
	wantKind(t, err, fault.Unavailable)

	must(t, e.Pool.Make("tank/other"))
	must(t, e.Reconcile(t.Context()))
	w := e.create(with(request("w", "nfs"), "pool", "other"))
	if w.ID != "other/w" {
		t.Errorf("id %s", w.ID)
	}
}

// Ready uses the last reconcile and never blocks. One missing pool does not make the driver
// unready.
func TestReadyWithOneOfTwoPools(t *testing.T) {
	e := newEnv(t, second)
	wantKind(t, e.Ready(), fault.Unavailable, "starting")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { e.Run(ctx); close(ended) }()
	waitFor(t, func() bool { return e.Ready() == nil })
	_, err := e.Create(t.Context(), with(request("w", "nfs"), "pool", "other"))
	wantKind(t, err, fault.Unavailable, `"other"`)
	e.create(request("v", "nfs"))
	cancel()
	<-ended
}

// Only one process at a time can serve a parent.
func TestSecondProcess(t *testing.T) {
	e := newEnv(t)
	cfg := e.cfg
	cfg.Exporters = e.Exporters(storage.Quiet())
	s, err := controller.New(cfg)
	must(t, err)
	wantKind(t, s.Reconcile(t.Context()), fault.Unavailable, "another process serves parent "+parent)
	_, err = s.Create(t.Context(), request("v", "nfs"))
	wantKind(t, err, fault.Unavailable)
	e.wantDatasets()
	must(t, e.Close())
	must(t, s.Reconcile(t.Context()))
	_, err = s.Create(t.Context(), request("v", "nfs"))
	must(t, err)
	must(t, s.Close())
}

// A parent belongs to one driver name.
func TestOtherDriver(t *testing.T) {
	e := newEnv(t)
	e.create(request("v", "nfs"))
	e.cfg.Driver = "csi.other.example"
	e.start()
	wantKind(t, e.Reconcile(t.Context()), fault.Precondition, driver, "--driver-name")
	_, err := e.Create(t.Context(), request("w", "nfs"))
	wantKind(t, err, fault.Precondition, driver)
	wantKind(t, e.Delete(t.Context(), "tank/v"), fault.Precondition)
	e.wantDatasets("v")
}

func TestList(t *testing.T) {
	e := newEnv(t)
	for _, name := range []string{"c", "a", "e", "b", "d"} {
		e.create(request(name, "nfs"))
	}
	must(t, e.Pool.Make(parent+"/foreign"))
	ids := func(limit int, token string) (got string, next string) {
		list, next, err := e.List(t.Context(), limit, token)
		must(t, err)
		for _, v := range list {
			got += v.ID[len("tank/"):]
		}
		return got, next
	}
	for _, c := range []struct {
		limit             int
		token, want, next string
	}{
		{0, "", "abcde", ""}, {5, "", "abcde", ""}, {9, "", "abcde", ""}, {4, "", "abcd", "tank/d"},
		{2, "", "ab", "tank/b"}, {2, "tank/b", "cd", "tank/d"}, {2, "tank/d", "e", ""}, {0, "tank/b", "cde", ""}, {2, "tank/e", "", ""},
	} {
		if got, next := ids(c.limit, c.token); got != c.want || next != c.next {
			t.Errorf("%d from %q: %q, next %q", c.limit, c.token, got, next)
		}
	}
	// Deleting volumes between pages, including the token's volume, neither repeats nor skips
	// entries.
	must(t, e.Delete(t.Context(), "tank/b"))
	must(t, e.Delete(t.Context(), "tank/c"))
	if got, _ := ids(2, "tank/b"); got != "de" {
		t.Errorf("after a deletion: %q", got)
	}
	for _, token := range []string{"x", "other/v", "tank/", "1"} {
		_, _, err := e.List(t.Context(), 0, token)
		wantKind(t, err, fault.Aborted)
	}
	_, _, err := e.List(t.Context(), -1, "")
	wantKind(t, err, fault.Invalid)
}

func TestCapacity(t *testing.T) {
	e := newEnv(t)
	free := func() int64 {
		n, _, _, err := e.Capacity(t.Context(), nil, nil)
		must(t, err)
		return n
	}
	before := free()
	if before <= 0 || before > storage.PoolBytes {
		t.Errorf("%d bytes of %d", before, storage.PoolBytes)
	}
	e.create(with(request("v", "nfs"), "thin", "false"))
	if after := free(); after > before-gib {
		t.Errorf("%d bytes after a reservation, %d before", after, before)
	}
	_, _, _, err := e.Capacity(t.Context(), map[string]string{"colour": "blue"}, nil)
	wantKind(t, err, fault.Invalid)
	_, _, _, err = e.Capacity(t.Context(), map[string]string{"pool": "none"}, nil)
	wantKind(t, err, fault.Invalid)
}

// waitFor polls until ok returns true, and fails the test after a timeout.
func waitFor(t *testing.T, ok func() bool) {
	t.Helper()
	end := time.Now().Add(10 * time.Second)
	for pause := time.Millisecond; !ok(); pause = min(2*pause, 50*time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("timed out after 10 s")
		}
		timer := time.NewTimer(pause)
		<-timer.C
	}
}

// The parent is mounted before its volumes, because `zfs mount -a` would otherwise hide
// them.
func TestParentIsMountedFirst(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", "nfs"))
	e.publish(to(v, nodeA))
	must(t, e.LoseExports(false))
	must(t, e.Pool.Reboot(false))
	if mounts, _ := e.Pool.Mounts(t.Context()); mounts[parent] != "" {
		t.Fatal("the parent is mounted already")
	}
	e.start()
	mounts, err := e.Pool.Mounts(t.Context())
	must(t, err)
	if mounts[parent] != e.Dir("tank/csi") || mounts[parent+"/v"] != e.Dir("tank/csi/v") {
		t.Errorf("mounted: %q", mounts)
	}
	e.wantOpened("v 192.0.2.21 rw")
}

// The parent's ancestors are mounted first after `zpool import -N`. Ancestors that ZFS would
// not mount there are skipped.
func TestAncestorsAreMountedFirst(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(e *env) error
		mounted bool
	}{
		"canmount=on":        {func(*env) error { return nil }, true},
		"canmount=noauto":    {func(e *env) error { return e.Pool.Put("tank", "canmount", "noauto") }, false},
		"a directory in use": {func(e *env) error { return os.MkdirAll(filepath.Join(e.Dir("tank"), "other"), 0o755) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t)
			e.publish(to(e.create(request("v", "nfs")), nodeA))
			must(t, e.LoseExports(false))
			must(t, e.Pool.Reboot(false))
			must(t, e.Pool.UnmountByHand("tank"))
			must(t, c.prepare(e))
			e.start()
			mounts, err := e.Pool.Mounts(t.Context())
			must(t, err)
			want := map[string]string{parent: e.Dir("tank/csi"), parent + "/v": e.Dir("tank/csi/v")}
			if c.mounted {
				want["tank"] = e.Dir("tank")
			}
			if !maps.Equal(mounts, want) {
				t.Errorf("mounted: %q, want %q", mounts, want)
			}
			e.wantOpened("v 192.0.2.21 rw")
		})
	}
}

// Nothing is mounted during an import, because the import's mounts would hide it.
func TestParentWaitsForAnImport(t *testing.T) {
	e := newEnv(t)
	e.publish(to(e.create(request("v", "nfs")), nodeA))
	must(t, e.LoseExports(false))
	must(t, e.Pool.Reboot(false))
	e.Pool.SetMounting(true)
	e.start()
	wantKind(t, e.Reconcile(t.Context()), fault.Unavailable, "zpool import")
	_, err := e.Create(t.Context(), request("w", "nfs"))
	wantKind(t, err, fault.Unavailable, "zpool import")
	if mounts, _ := e.Pool.Mounts(t.Context()); mounts[parent]+mounts[parent+"/v"] != "" {
		t.Errorf("mounted: %q", mounts)
	}
	must(t, e.Pool.MountByHand(parent, e.Dir(parent))) // by the import, which is still running
	must(t, e.Reconcile(t.Context()))
	e.wantOpened("v 192.0.2.21 rw")
}

// The pool is usable even if the parent is not meant to be mounted or its mount point is
// occupied.
func TestParentThatIsNotMounted(t *testing.T) {
	for name, prepare := range map[string]func(e *env) error{
		"canmount=off": func(e *env) error { return e.Pool.Put(parent, "canmount", "off") },
		"a directory in use": func(e *env) error {
			return os.MkdirAll(filepath.Join(e.Dir("tank/csi"), "other"), 0o755)
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t)
			must(t, e.Pool.UnmountByHand(parent))
			must(t, prepare(e))
			e.start()
			mounts, err := e.Pool.Mounts(t.Context())
			must(t, err)
			if mounts[parent] != "" {
				t.Errorf("the parent is mounted at %s", mounts[parent])
			}
			e.publish(to(e.create(request("v", "nfs")), nodeA))
		})
	}
}

// A one-off command can open a pool only if no other process serves it.
func TestOpenIsExclusive(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", volume.NFS))
	e.publish(to(v, nodeA))
	cfg := e.cfg
	cfg.Exporters = e.Exporters(storage.Quiet())
	other, err := controller.New(cfg)
	must(t, err)
	wantKind(t, other.Pools().OpenFor(t.Context(), v.ID), fault.Unavailable, "another process serves")
	wantKind(t, other.Unpublish(t.Context(), v.ID, nodeA), fault.Unavailable)
	wantKind(t, other.Pools().OpenFor(t.Context(), "nopool/v"), fault.NotFound)
	e.wantOpened("v 192.0.2.21 rw")
	must(t, e.Close())
	must(t, other.Pools().OpenFor(t.Context(), v.ID))
	must(t, other.Unpublish(t.Context(), v.ID, nodeA))
	e.wantOpened()
	must(t, other.Close())
}

// A failed server does not affect the other protocol.
func TestReadyWithOneOfTwoProtocols(t *testing.T) {
	for name, c := range map[string]struct {
		exporters map[string]export.Exporter
		ready     bool
	}{
		"one of two": {map[string]export.Exporter{volume.NFS: down{}, volume.ISCSI: nothing{}}, true},
		"none":       {map[string]export.Exporter{volume.NFS: down{}, volume.ISCSI: down{}}, false},
		"the only":   {map[string]export.Exporter{volume.ISCSI: down{}}, false},
	} {
		e := newEnv(t, func(cfg *controller.Config) { cfg.Exporters = c.exporters })
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { e.Run(ctx); close(ended) }()
		var err error
		waitFor(t, func() bool { err = e.Ready(); return err == nil || !strings.Contains(err.Error(), "starting") })
		cancel()
		<-ended
		if (err == nil) != c.ready {
			t.Errorf("%s: %v", name, err)
		}
	}
}
