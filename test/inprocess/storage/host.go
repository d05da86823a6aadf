// Package storage combines fakezfs, fakelio and fakenfsd into a fake storage host for the
// real exporters. As on a real host, zvols have devices that backstores open, and exported
// datasets are busy. It does not need root.
package storage

import (
	"context"
	"io"
	"os"
	"path"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/lio"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
	"github.com/tarn-csi/tarn/test/fake/fakenfsd"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
)

// PoolBytes is the size of the pool.
const PoolBytes = 64 << 30

// Parent is the parent dataset of the volumes. New creates it.
const Parent = "tank/csi"

// Host is the storage host.
type Host struct {
	dir  string
	Pool *fakezfs.ZFS
	// Configfs is the fake configfs. The exporter uses it through Writes, which can inject
	// faults.
	Configfs *fakelio.FS
	Writes   *fakelio.Injector
	Naming   volume.IQNScheme

	nfs *fakenfsd.Host

	mu    sync.Mutex
	disks map[string]*Disk // by zvol
	// images holds the contents of zvol snapshots by GUID.
	images map[uint64]image
	minor  uint32
}

// New returns a host with the pool tank and the parent dataset tank/csi. It
// ends with the test.
func New(t testing.TB) *Host {
	t.Helper()
	// Paths travel in fields of at most 128 bytes, so t.TempDir is too long.
	dir, err := os.MkdirTemp("", "tarn-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	h := &Host{dir: dir, Configfs: fakelio.New(), disks: map[string]*Disk{}, images: map[uint64]image{}}
	h.Writes = fakelio.Inject(h.Configfs)
	h.Pool = fakezfs.New("tank", PoolBytes, dir)
	if h.Naming, err = volume.NewIQNScheme("iqn.2026-01.io.github.tarn-csi", "main"); err != nil {
		t.Fatal(err)
	}
	if err := h.Pool.Make(Parent); err != nil {
		t.Fatal(err)
	}
	if h.nfs, err = fakenfsd.New(filepath.Join(dir, "nfs")); err != nil {
		t.Fatal(err)
	}
	return h
}

// Dir returns a path on the host for a daemon's state.
func (h *Host) Dir(name string) string { return filepath.Join(h.dir, name) }

// ZFS returns the driver's view of the pool.
func (h *Host) ZFS() ZFS { return ZFS{ZFS: h.Pool, host: h} }

// Exporters returns new exporters for a starting daemon.
func (h *Host) Exporters(log logrus.FieldLogger) map[string]export.Exporter {
	zvols := zvol.NewOpener(log)
	zvols.Open, zvols.Search, zvols.Wait = h.device, nil, 2*time.Second
	return map[string]export.Exporter{
		"nfs": nfsd.New(h.nfs, h.nfs.Paths(), h.Naming.BaseIQN(), log),
		"iscsi": lio.New(lio.Config{
			FS: h.Writes, Naming: h.Naming, LockPath: h.Dir("configfs.lock"), Log: log, Zvols: zvols, SourceAt: h.sourceAt,
		}),
	}
}

// LoseConfigfs removes all iSCSI targets, as a reboot does.
func (h *Host) LoseConfigfs(ctx context.Context) error {
	e := lio.New(lio.Config{FS: h.Configfs, Naming: h.Naming, LockPath: h.Dir("configfs.lock"), Log: Quiet()})
	list, err := e.List(ctx)
	if err != nil {
		return err
	}
	for _, st := range list {
		if err := e.Remove(ctx, st.UUID); err != nil {
			return err
		}
	}
	return nil
}

// Targets lists the targets and backstores in configfs, with one line per directory, link or
// readable attribute.
func (h *Host) Targets() []string {
	return append(h.tree("target/iscsi"), h.tree("target/core")...)
}

func (h *Host) tree(dir string) []string {
	entries, err := h.Configfs.List(dir)
	if err != nil {
		return nil
	}
	var lines []string
	for _, e := range entries {
		p := path.Join(dir, e.Name)
		switch e.Kind {
		case configfs.Directory:
			lines = append(append(lines, p+"/"), h.tree(p)...)
		case configfs.Link:
			lines = append(lines, p+" -> "+e.Target)
		default:
			if v, err := h.Configfs.Read(p); err == nil {
				lines = append(lines, p+" = "+v)
			}
		}
	}
	return lines
}

// Quiet returns a logger that discards its output.
func Quiet() *logrus.Logger {
	log := logrus.New()
	log.SetOutput(io.Discard)
	return log
}
