package replace

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

const size = 4 * rig.MiB

// host is a storage host with the target "offsite". Its clock moves an hour with each backup.
type host struct {
	*rig.Env
	zfs     *fakebackup.ZFS
	repo    *fakebackup.Repository
	service Service
	now     time.Time
}

func newHost(t *testing.T, change ...func(*controller.Config)) *host {
	e := rig.New(t, append(change, func(c *controller.Config) { c.BackupTargets = []string{"offsite"} })...)
	h := &host{Env: e, zfs: fakebackup.NewZFS(e.Host), repo: fakebackup.NewRepository(), now: time.Now().Add(-100 * time.Hour).Truncate(time.Second)}
	h.repo.ZFS = h.zfs
	h.connect()
	return h
}

func (h *host) connect() {
	h.service = Service{Volumes: h.Service, Backups: backup.New(backup.Config{
		Targets: []*target.Target{{Name: "offsite", Repository: h.repo}}, Now: func() time.Time { return h.now }, Log: storage.Quiet(),
		Volumes: h.Service, Driver: rig.Driver, KMS: h.Config.KMS.Names(), ZFS: h.zfs, ReleaseDevice: h.zfs.ReleaseDevice,
	})}
}

func silent(admin.Progress) {}

// request is that of the claim shop/NAME, with further keys and values.
func request(name, protocol string, pairs ...string) provision.CreateRequest {
	r := rig.Sized(rig.Request(name, protocol), size, 0)
	pairs = append([]string{"backup", "offsite", "csi.storage.k8s.io/pvc/namespace", "shop", "csi.storage.k8s.io/pvc/name", name, "csi.storage.k8s.io/pv/name", name}, pairs...)
	for i := 0; i < len(pairs); i += 2 {
		r.Parameters[pairs[i]] = pairs[i+1]
	}
	return r
}

// damaged creates a volume whose backup has the text "good", and which has the text "bad".
func (h *host) damaged(name, protocol string, pairs ...string) string {
	id := h.MustCreate(request(name, protocol, pairs...)).ID
	h.write(id, "good")
	h.backUp()
	h.write(id, "bad")
	return id
}

func (h *host) volume(volumeID string) *record.Volume {
	h.T.Helper()
	id, err := volume.ParseID(volumeID)
	rig.Must(h.T, err)
	_, r, err := h.Pools().Load(pool.ForExchange(h.T.Context()), id, pool.AnyState)
	rig.Must(h.T, err)
	return r
}

func (h *host) write(id, text string) {
	name := h.volume(id).Dataset.Name
	rig.Must(h.T, h.Pool.Write(name, 8<<10))
	if disk := h.Disk(zvoldev.Link(name)); disk != nil {
		disk.Write([]byte(text))
	} else {
		rig.Must(h.T, os.WriteFile(filepath.Join(h.Pool.Content(name), "data"), []byte(text), 0o644))
	}
}

func (h *host) backUp() {
	h.T.Helper()
	h.now = h.now.Add(time.Hour)
	r, err := h.service.Backups.BackUp(h.T.Context(), backup.Scope{}, silent)
	if err != nil || len(r.Failures) > 0 {
		h.T.Fatal(err, r.Failures)
	}
}

func (h *host) texts(ids ...string) string {
	h.T.Helper()
	var texts []string
	for _, id := range ids {
		texts = append(texts, h.zfs.Read(h.volume(id).Dataset.Name))
	}
	return strings.Join(texts, " ")
}

func (h *host) wantTexts(want string, ids ...string) {
	h.T.Helper()
	if got := h.texts(ids...); got != want {
		h.T.Errorf("the volumes have %q instead of %q", got, want)
	}
}

// prepare runs the steps before the exchange.
func (h *host) prepare(req Request) (c Confirmed, err error) {
	if c.Items, err = h.service.Plan(h.T.Context(), req, true, silent); err != nil {
		return c, err
	}
	c.Request = req
	return c, h.service.Restore(h.T.Context(), c, silent)
}

func (h *host) mustPrepare(req Request) Confirmed {
	h.T.Helper()
	c, err := h.prepare(req)
	rig.Must(h.T, err)
	return c
}

func (h *host) mustRun(req Request) []Item {
	h.T.Helper()
	items, err := h.service.Exchange(h.T.Context(), h.mustPrepare(req), silent)
	rig.Must(h.T, err)
	for _, it := range items {
		if it.IsPending() || it.State == Replaced && len(it.Warnings) > 0 {
			h.T.Errorf("got %+v", it)
		}
	}
	return items
}

func (h *host) wantRefusal(req Request, words string) {
	h.T.Helper()
	if _, err := h.service.Plan(h.T.Context(), req, true, silent); err == nil || !strings.Contains(err.Error(), words) {
		h.T.Errorf("got %v, want %q", err, words)
	}
}

// use publishes a volume, and unpublishes it.
func (h *host) use(id string) {
	h.MustPublish(rig.To(volume.Volume{ID: id}, rig.NodeA))
	rig.Must(h.T, h.Unpublish(h.T.Context(), id, rig.NodeA))
}

func replacing(ids ...string) Request { return Request{Volumes: ids} }
func undoing(ids ...string) Request   { return Request{Volumes: ids, Undo: true} }
