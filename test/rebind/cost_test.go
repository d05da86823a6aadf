package rebind

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// crowd adds the volumes of other claims.
func (h *host) crowd(count int) {
	req := rig.With(rig.OwnedBy("model", "shop", "model"), "protocol", volume.ISCSI)
	req.Name = "model"
	h.MustCreate(req)
	model, err := h.Pool.Get(h.T.Context(), rig.Parent+"/model")
	rig.Must(h.T, err)
	uuid, _ := model.Own(volume.PropUUID)
	for i := range count {
		change := strings.NewReplacer("model", fmt.Sprint("v", i), uuid, volume.NewUUID())
		dataset := change.Replace(model.Name)
		h.Replicate("model", dataset)
		for _, name := range model.OwnPropertyNames("tarn:") {
			value, _ := model.Own(name)
			rig.Must(h.T, h.Pool.Put(dataset, name, change.Replace(value)))
		}
	}
	h.restart()
	if n := len(h.Reconciler().Last().Pools[0].Volumes); n < count {
		h.T.Fatalf("the pool has only %d volumes", n)
	}
}

func TestARebindCostsTheSameInAnyPool(t *testing.T) {
	var costs []string
	for _, count := range []int{200, 2000} {
		simulate(t, 0, volume.ISCSI, func(w *world) {
			m := w.teams[0]
			w.settle(m)
			h, guid := w.hosts.of(m.claim.pool), func() string { return w.hosts.of(m.claim.pv.VolumeID).Property(rig.Parent+"/"+m.claim.name(), "guid") }
			h.crowd(count)
			first, steps := guid(), 0
			var verbs []string
			h.Pool.Observe(func(c fakezfs.Call) { verbs = append(verbs, c.Verb) })
			finish := func() { // without the checks, which list the pool
				for ; len(w.waiting) > 0; steps++ {
					w.resume(w.ready(anyStep)[0], nil)
				}
			}
			for _, isRetained := range []bool{true, false} {
				old := m.claim
				w.deleteClaim(m, isRetained)
				w.reclaim(old)
				finish()
				w.request(w.apply(m, ""), func(*claim) {})
				finish()
				rig.Must(w.t, m.claim.err)
			}
			w.require(guid() == first, "the claim has another dataset")
			costs, w.teams = append(costs, fmt.Sprint(steps, " steps with ", verbs)), nil
			slices.Sort(verbs)
			w.require(fmt.Sprint(slices.Compact(verbs)) == "[get inherit peekavailable rename set snapshot]", "a command may list or copy: %s", costs)
		})
	}
	if costs[0] != costs[1] {
		t.Errorf("the costs are %q", costs)
	}
}

func TestAClassWithoutRebindStartsNoFurtherCommand(t *testing.T) {
	simulate(t, 0, volume.NFS, func(w *world) {
		w.settle(w.teams[0]) // the other cluster now gets a warning
		ctx, h, k, req := w.t.Context(), w.hosts[0], w.teams[1], rig.OwnedBy("data", "shop", "v")
		go k.routers[0].Run(ctx)
		calls := func(create func() error, cluster string) int {
			before := h.Pool.Calls() + w.hosts[1].Pool.Calls()
			rig.Must(w.t, create())
			synctest.Wait()
			rig.Must(w.t, h.DeleteFor(ctx, "a/v", cluster))
			return h.Pool.Calls() + w.hosts[1].Pool.Calls() - before
		}
		got := calls(func() error {
			return k.routers[0].Create(ctx, req, func(o reassign.Order, _ map[string]string) error { _, err := h.source.Create(ctx, req, o); return err })
		}, k.id)
		want := calls(func() error { _, err := h.Create(ctx, req); return err }, "")
		w.require(got == want, "a volume takes %d calls instead of %d", got, want)
	})
}
