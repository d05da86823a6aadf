package rebind

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// host is a real controller with one pool, whose ZFS commands are steps.
type host struct {
	*rig.Env
	name     string
	steps    *scheduler
	source   *source.Host
	calls    atomic.Int32
	isSilent bool
}

func newHost(t *testing.T, steps *scheduler, name, protocol string) *host {
	h := &host{name: name, steps: steps}
	h.Env = rig.New(t, rig.Only(protocol), func(c *controller.Config) {
		z := steppedZFS{c.ZFS.(storage.ZFS), h}
		c.Pools[0].Name, c.ZFS, c.Host = name, z, z
	})
	h.connect()
	return h
}

func (h *host) restart() {
	h.Start()
	h.connect()
}

func (h *host) connect() {
	h.source = source.New(h.T.Context(), source.Config{Volumes: h.Service, Backups: backup.New(backup.Config{})})
}

// call runs work on the host, unless the request is lost.
func (h *host) call(ctx context.Context, what string, work func() error) error {
	if err := h.steps.await(ctx, step{what: what + " on " + h.name, enters: h}); err != nil || h.isSilent {
		return errInjected
	}
	h.calls.Add(1)
	defer h.calls.Add(-1)
	if err := work(); !h.isSilent {
		return err
	}
	return errInjected
}

// dataset is a volume as ZFS has it.
type dataset struct {
	reassign.Candidate
	exportID string
}

// hosts replaces a router's connections.
type hosts []*host

// of returns the host of a pool or a volume.
func (hs hosts) of(id string) *host { return hs[id[0]-'a'] }

func (hosts) Pools() []string { return []string{"a", "b"} }

func (hs hosts) Ask(ctx context.Context, q source.Query) (a source.Answer, err error) {
	h := hs.of(q.Pool)
	err = h.call(ctx, string(q.Search), func() error { a, err = h.source.Ask(ctx, q); return err })
	return a, err
}

func (hs hosts) Recover(ctx context.Context, r source.Recovery) (id string, err error) {
	h := hs.of(r.Candidate.Volume)
	err = h.call(ctx, "recover", func() error { id, err = h.source.Recover(ctx, r); return err })
	return id, err
}

// datasets reads all volumes by UUID, without the controllers.
func (hs hosts) datasets() map[string]dataset {
	all := map[string]dataset{}
	for _, h := range hs {
		for place, parent := range map[record.Place]string{record.InPool: rig.Parent, record.InTrash: rig.Parent + "/" + record.TombstoneDir} {
			list, err := h.Pool.Children(context.Background(), parent)
			if !errors.Is(err, zfs.ErrNoParent) {
				rig.Must(h.T, err)
			}
			for _, d := range list {
				id, _ := h.Pools().Find(h.name).VolumeOf(d.Name)
				if r, isVolume := record.Read(id, d); isVolume {
					c := reassign.CandidateOf(r)
					c.Place = place
					all[r.UUID] = dataset{c, record.ExportIDOf(d)}
				}
			}
		}
	}
	return all
}

type steppedZFS struct {
	storage.ZFS
	host *host
}

// awaitStep returns a context that has ended if the command must fail.
func (z steppedZFS) awaitStep(ctx context.Context, verb, name string) context.Context {
	if z.host.steps.await(ctx, step{what: verb + " " + z.host.name + strings.TrimPrefix(name, rig.Parent), inside: z.host}) == nil {
		return ctx
	}
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	return ctx
}

func (z steppedZFS) Get(ctx context.Context, name string) (zfs.Dataset, error) {
	return z.ZFS.Get(z.awaitStep(ctx, "read", name), name)
}

func (z steppedZFS) Lookup(ctx context.Context, name string) (zfs.Dataset, error) {
	return z.ZFS.Lookup(z.awaitStep(ctx, "read", name), name)
}

func (z steppedZFS) Children(ctx context.Context, name string) ([]zfs.Dataset, error) {
	return z.ZFS.Children(z.awaitStep(ctx, "read below", name), name)
}

func (z steppedZFS) Create(ctx context.Context, s zfs.Spec) error {
	return z.ZFS.Create(z.awaitStep(ctx, "create", s.Name), s)
}

func (z steppedZFS) Set(ctx context.Context, name string, s zfs.Setting) error {
	return z.SetAll(ctx, name, []zfs.Setting{s})
}

func (z steppedZFS) SetAll(ctx context.Context, name string, list []zfs.Setting) error {
	return z.ZFS.SetAll(z.awaitStep(ctx, "set", name), name, list)
}

func (z steppedZFS) Inherit(ctx context.Context, name, property string) error {
	return z.ZFS.Inherit(z.awaitStep(ctx, "inherit", name), name, property)
}

func (z steppedZFS) Rename(ctx context.Context, from, to string) error {
	return z.ZFS.Rename(z.awaitStep(ctx, "rename", from), from, to)
}

func (z steppedZFS) Destroy(ctx context.Context, name string) error {
	return z.ZFS.Destroy(z.awaitStep(ctx, "destroy", name), name)
}

// Freeing makes the pool lack one byte of its floor, but only for an eviction.
func (z steppedZFS) Freeing(ctx context.Context, parent string) (int64, error) {
	if cmp.Or(jobOf(ctx), &job{}).kind != "evict" {
		return 0, nil
	}
	d, err := z.ZFS.Get(ctx, parent)
	return room.Floor(d.Bytes("used")+d.Bytes("available")) - d.Bytes("available") - 1, err
}
