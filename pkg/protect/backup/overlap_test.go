package backup

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// overlap starts a call some commands after a run, or before it for a negative offset. Each command takes a
// millisecond of synctest's clock, so that the two alternate. It reports whether they have met.
func (h *host) overlap(offset int, call func()) bool {
	h.Pool.Observe(func(fakezfs.Call) { time.Sleep(time.Millisecond) })
	defer h.Pool.Observe(nil)
	start, delay := time.Now(), time.Duration(offset)*time.Millisecond+time.Microsecond
	var run sync.WaitGroup
	var runEnd time.Duration
	run.Go(func() {
		time.Sleep(-delay)
		h.run()
		runEnd = time.Since(start)
	})
	defer run.Wait()
	time.Sleep(delay)
	call()
	callEnd := time.Since(start)
	run.Wait()
	return runEnd > delay && callEnd > -delay
}

// atEachOverlap repeats a call for each offset at which it meets a run. Before each, the volume a has the text a2.
// The next run must save the given text, unless the call deletes the volume, and must leave only the given datasets.
func atEachOverlap(t *testing.T, create func(h *host, protocol string), call func(*host, *rig.MovableHost), text string, left ...string) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		synctest.Test(t, func(t *testing.T) {
			m := rig.NewMovableHost(t, withTargets)
			h := hostOn(m.Env, fakebackup.NewRepository(), monday)
			for _, v := range []string{"share", "disk"} {
				rig.Must(t, h.Unpublish(t.Context(), "tank/"+v, ""))
				h.DeleteAll(v)
			}
			for _, direction := range []int{1, -1} {
				for offset, haveMet := 0, true; haveMet && !t.Failed(); offset += direction {
					if len(h.Datasets()) == 0 {
						create(h, protocol)
					}
					clear(h.repo.Stored)
					h.write("a", "a2")
					haveMet = h.overlap(offset, func() { call(h, m) })
					rig.Must(t, h.Reconcile(t.Context()))
					h.step(day)
					h.WantDatasets(left...)
					h.wantSavedLike("(a[12] ?)?" + text)
				}
			}
		})
	})
}

func createPlain(h *host, protocol string) { h.create("a", protocol) }
func createKept(h *host, protocol string)  { h.create("a", protocol, "keepDeleted", "7d") }

func TestRollbackAtEachStepOfARun(t *testing.T) {
	atEachOverlap(t, func(h *host, protocol string) { h.MustSnapshot("s", h.create("a", protocol).ID) }, func(h *host, _ *rig.MovableHost) {
		plan, err := h.Reverter().Plan(h.T.Context(), rollback.Target{VolumeID: "tank/a", Snapshot: "s"})
		rig.Must(h.T, err)
		_, err = h.Reverter().Apply(h.T.Context(), plan.Plan.Request(false))
		rig.Must(h.T, err)
	}, "a1", "a", "a@s")
}

func TestDeletionAtEachStepOfARun(t *testing.T) {
	atEachOverlap(t, createPlain, func(h *host, _ *rig.MovableHost) { h.DeleteAll("a") }, "")
}

func TestDiscardAtEachStepOfARun(t *testing.T) {
	atEachOverlap(t, createKept, func(h *host, _ *rig.MovableHost) {
		h.DeleteAll("a")
		rig.Must(h.T, h.Trash().Discard(h.T.Context(), h.Trashed("a")))
	}, "")
}

func TestReturnFromTheTrashAtEachStepOfARun(t *testing.T) {
	atEachOverlap(t, createKept, func(h *host, _ *rig.MovableHost) { h.DeleteAll("a"); h.Restore("a") }, "a2", "a")
}

func TestDrainAtEachStepOfARun(t *testing.T) {
	atEachOverlap(t, createPlain, func(h *host, m *rig.MovableHost) {
		rig.Must(h.T, m.DrainPool(false))
		_, err := h.Mover().UndoDrain(h.T.Context(), "tank")
		rig.Must(h.T, err)
	}, "a2", "a")
}
