// Package rebind interleaves the rebinds of two clusters, each with two routers, on two real controllers.
package rebind

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"
	"testing/synctest"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

type world struct {
	scheduler
	ledger
	t        *testing.T
	random   *rand.Rand
	protocol string
	hosts    hosts
	teams    []*team
	claims   []*claim
	clusters int
}

// simulate plays a story, and then requires that each team gets a volume.
func simulate(t *testing.T, seed uint64, protocol string, play func(*world)) {
	cryptotest.SetGlobalRandom(t, seed) // UUIDs
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, ledger: newLedger(), random: rand.New(rand.NewPCG(seed, 0)), protocol: protocol, teams: []*team{{}, {}}}
		for _, name := range w.hosts.Pools() {
			w.hosts = append(w.hosts, newHost(t, &w.scheduler, name, protocol))
		}
		for _, m := range w.teams {
			w.rebuild(m)
		}
		play(w)
		for _, m := range w.teams {
			w.settle(m)
		}
	})
}

func oneOf[T any](w *world, list []T) T { return list[w.random.IntN(len(list))] }

func (w *world) oneIn(n int) bool { return w.random.IntN(n) == 0 }

// run takes a step, and checks its effect.
func (w *world) run(x *step, err error) {
	if w.resume(x, err); x.isChange() {
		w.checkPools(x.kind)
	}
}

// finish takes steps until keep accepts no more.
func (w *world) finish(keep func(*step) bool) {
	for list := w.ready(keep); len(list) > 0; list = w.ready(keep) {
		w.run(oneOf(w, list), nil)
	}
}

func (w *world) crashHost(h *host) {
	w.note("host %s crashes", h.name)
	h.isSilent = true
	h.Pool.CutAfter(0, errInjected)
	for h.calls.Load() > 0 {
		w.resume(w.ready(func(x *step) bool { return x.inside == h })[0], errInjected)
	}
	h.Pool.Heal()
	h.restart()
	h.isSilent = false
	w.checkPools("reconcile")
}

// crashRouter does not stop the requests that the router has sent.
func (w *world) crashRouter(k *cluster, i int) {
	w.note("router %d of %s crashes", i, k.id)
	for _, x := range w.waiting {
		x.isKilled = x.isKilled || x.router == &k.routers[i]
	}
	k.routers[i] = k.newRouter()
}

func (w *world) rebuild(m *team) {
	if m.cluster != nil {
		w.note("%s is lost", m.id)
		m.lost = append(m.lost, m.id)
	}
	w.clusters++
	m.cluster = &cluster{world: w, team: m, id: fmt.Sprint("cluster-", w.clusters)}
	m.routers = [2]router{m.newRouter(), m.newRouter()}
}

// apply creates the claim. Its pool stands for the Lease of a router.
func (w *world) apply(m *team, annotation string) *claim {
	m.claim = &claim{cluster: m.cluster, number: len(w.claims), pool: oneOf(w, w.hosts).name, annotation: annotation}
	w.claims, m.history = append(w.claims, m.claim), append(m.history, m.claim)
	w.note("%s has %s, annotated %q", m.id, m.claim.name(), annotation)
	return m.claim
}

func (w *world) deleteClaim(m *team, isRetained bool) {
	w.note("the claim of %s is deleted, retained: %t", m.claim.name(), isRetained)
	m.claim.pv.IsRetained = isRetained
	m.claim = nil
}

func (w *world) provision(c *claim) { w.request(c, w.bind) }

// request starts a CreateVolume through either router.
func (w *world) request(c *claim, bound func(*claim)) {
	req := rig.OwnedBy("data", "shop", c.name())
	req.Name, req.Parameters["protocol"], req.Parameters["rebind"] = c.name(), w.protocol, "true"
	r := &c.cluster.routers[w.random.IntN(2)]
	var v volume.Volume
	w.start(job{kind: "create", router: r}, c.name(), func(ctx context.Context) error {
		return r.Create(ctx, req, func(order reassign.Order, _ map[string]string) (err error) {
			h := w.hosts.of(c.pool)
			if order.Take != nil {
				h = w.hosts.of(order.Take.Volume)
			}
			return h.call(ctx, "order", func() error { v, err = h.source.Create(ctx, req, order); return err })
		})
	}, func(err error) {
		// csi-provisioner creates a PersistentVolume even for a deleted claim.
		if c.err = err; err == nil && c.pv.VolumeID == "" {
			if c.pv.Name, c.pv.VolumeID = c.name(), v.ID; c.exists() {
				bound(c)
			}
		}
	})
}

// send starts a call to the host of a volume or pool. succeeded can be nil.
func (w *world) send(kind, id string, work func(context.Context, *host) error, succeeded func()) {
	h := w.hosts.of(id)
	w.start(job{kind: kind}, id, func(ctx context.Context) error {
		return h.call(ctx, kind, func() error { return work(ctx, h) })
	}, func(err error) {
		if err == nil && succeeded != nil {
			succeeded()
		}
	})
}

func (w *world) publish(id string) {
	w.send("publish", id, func(ctx context.Context, h *host) error {
		_, err := h.Publish(ctx, rig.To(volume.Volume{ID: id}, rig.NodeA))
		return err
	}, nil)
}

func (w *world) unpublish(id string) {
	w.send("unpublish", id, func(ctx context.Context, h *host) error { return h.Unpublish(ctx, id, rig.NodeA) }, nil)
}

func (w *world) deleteVolume(c *claim) {
	id := c.pv.VolumeID
	w.send("delete", id, func(ctx context.Context, h *host) error { return h.DeleteFor(ctx, id, c.cluster.id) }, func() { c.pv = kube.PV{VolumeID: id} })
}

func (w *world) evict(pool string) {
	w.send("evict", pool, func(ctx context.Context, h *host) error { return h.Trash().CheckHeadroom(ctx, h.Pools().Find(pool)) }, nil)
}

// recoverLost runs `tarn recover --cluster` for each lost cluster of a team that has volumes.
func (w *world) recoverLost(m *team) {
	var s rebind.Selection
	for _, d := range w.volumes {
		if slices.Contains(m.lost, d.Assignment.Cluster) {
			s.Clusters = append(s.Clusters, d.Assignment.Cluster)
		}
	}
	if r := &m.routers[0]; len(s.Clusters) > 0 {
		w.start(job{kind: "recover", router: r}, m.id, func(ctx context.Context) error {
			plan, err := r.Plan(ctx, s)
			if err == nil {
				_, err = r.Recover(ctx, plan.Confirm(s), func(admin.Progress) {})
			}
			return err
		}, func(error) {})
	}
}
