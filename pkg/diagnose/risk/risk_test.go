package risk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// host is a healthy host until a test changes it.
type host struct {
	*rig.Env
	targets             []config.BackupTarget
	table               []mount.Info
	isShared, multihost bool
}

func (h *host) Lookup(ctx context.Context, name string) (zfs.Dataset, error) {
	return h.Pool.Lookup(ctx, name)
}

func (h *host) Inherited(ctx context.Context, name string) (zfs.Inherited, error) {
	return h.Pool.Inherited(ctx, name)
}

func (h *host) HasMultihost(context.Context, string) (bool, error) { return h.multihost, nil }

func (h *host) lastPool() report.Pool {
	rig.Must(h.T, h.Reconcile(h.T.Context()))
	return h.Reconciler().Last().Pools[0]
}

// want checks the summaries and the volumes of the risks that endanger any.
func (h *host) want(p report.Pool, want string) {
	h.T.Helper()
	f := Finder{
		ZFS: h, Mounts: func() ([]mount.Info, error) { return h.table, nil }, Repositories: NewRepositories(h.targets),
		IsShared: func(record.Layout) (bool, error) { return h.isShared, nil },
	}
	rig.Must(h.T, f.Repositories.Resolve())
	list, err := f.Find(h.T.Context(), p)
	got := ""
	for _, r := range list {
		if len(r.Volumes) > 0 {
			got += fmt.Sprint(r.Summary, r.Volumes)
		}
	}
	if err != nil || got != want {
		h.T.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestDisabledSyncEndangersOnlyWritersThatInheritIt(t *testing.T) {
	h := &host{Env: rig.New(t)}
	share := func(name string) volume.Volume { return h.MustCreate(rig.Request(name, volume.NFS)) }
	reader := rig.To(share("reader"), rig.NodeA)
	reader.ReadOnly = true
	share("unused")
	h.MustPublish(reader)
	h.MustPublish(rig.To(share("writer"), rig.NodeA))
	h.MustPublish(rig.To(h.MustCreate(rig.With(rig.Request("chosen", volume.NFS), "zfs.sync", "disabled")), rig.NodeA))
	h.MustPublish(rig.To(h.MustCreate(rig.Request("earlier", volume.ISCSI)), rig.NodeA))
	h.want(h.lastPool(), "")

	rig.Must(t, h.Pool.Put(rig.Parent, "sync", "disabled"))
	h.MustPublish(rig.To(h.MustCreate(rig.Request("later", volume.ISCSI)), rig.NodeA))
	h.want(h.lastPool(), "sync disabled[tank/later tank/writer]")
}

func TestARepositoryEndangersItsVolumesInTheSamePool(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	dir, link := filepath.Join(root, "repository"), filepath.Join(root, "link")
	rig.Must(t, errors.Join(err, os.Mkdir(dir, 0o700), os.Symlink(dir, link)))
	h := &host{Env: rig.New(t), targets: []config.BackupTarget{{Name: "usb", Repository: "local:" + link}, {Name: "far", Repository: "s3:example.com/b"}}}
	h.MustCreate(rig.Request("a", volume.NFS))
	h.MustCreate(rig.Request("b", volume.NFS))
	p := h.lastPool()
	h.table = []mount.Info{{Target: dir, FSType: "zfs", Source: zfs.PoolOf(rig.Parent) + "/backups"}}
	p.Volumes[0].Backup.Target, p.Volumes[1].Backup.Target = "usb", "far"
	h.want(p, "") // the disk is unplugged

	rig.Must(t, os.WriteFile(filepath.Join(dir, "config"), nil, 0o600))
	h.want(p, "its own backups[tank/a]")
	h.table[0].Source = "other/backups"
	h.want(p, "")
}

func TestASharedPoolWithVolumesNeedsMultihost(t *testing.T) {
	h := &host{Env: rig.New(t), isShared: true}
	h.want(h.lastPool(), "")
	h.MustCreate(rig.Request("v", volume.NFS))
	h.want(h.lastPool(), "multihost off[tank/v]")
	h.multihost = true
	h.want(h.lastPool(), "")
	h.isShared, h.multihost = false, false
	h.want(h.lastPool(), "")
}

func TestOnlyAFactMakesAPoolShared(t *testing.T) {
	from := func(host, pool string, sees ...string) directory.Answer {
		return directory.Answer{Reports: []directory.Report{{Key: directory.Key{Pool: pool}, Host: host}}, VisibleZpools: sees}
	}
	for name, c := range map[string]struct {
		cluster  *ha.Cluster
		answer   directory.Answer
		isShared bool
	}{
		"this host":              {answer: from("a", "tank", "7")},
		"common disks":           {answer: from("b", "tank", "8", "7"), isShared: true},
		"its own copy":           {answer: from("b", "tank", "8")},
		"an older host":          {answer: from("b", "tank")},
		"a host of another pool": {answer: from("b", "fast", "7")},
		"DRBD":                   {answer: from("b", "tank", "7"), cluster: &ha.Cluster{Pool: "tank"}},
		"pair with shared disks": {cluster: &ha.Cluster{Pool: "tank", SharedDisks: true}, isShared: true},
	} {
		s := &Sharing{Host: "a", Cluster: func() (*ha.Cluster, error) { return c.cluster, nil }, GUID: func(string) string { return "7" }}
		s.Update([]directory.Answer{c.answer})
		if got, err := s.IsShared(record.Layout{Name: "tank", Parent: "tank/csi"}); got != c.isShared || err != nil {
			t.Errorf("%s: got %t, %v", name, got, err)
		}
	}
}
