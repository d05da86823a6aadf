package reassign_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// pass lets time pass between two reconciles.
func (h *host) pass(d time.Duration) {
	h.T.Helper()
	rig.Must(h.T, h.Reconcile(h.T.Context()))
	time.Sleep(d)
	rig.Must(h.T, h.Reconcile(h.T.Context()))
}

func (h *host) expired() []reassign.Candidate {
	h.T.Helper()
	a, err := h.cluster.Host.Ask(h.T.Context(), source.Query{Search: source.Find, Pool: "tank", Owner: shopData, WithExpired: true})
	rig.Must(h.T, err)
	return slices.DeleteFunc(a.Candidates, func(c reassign.Candidate) bool { return c.Place == record.InPool || c.Place == record.InTrash })
}

func (h *host) startEmpty(name string) {
	h.T.Helper()
	h.cluster.Annotation = volume.RebindEmpty
	_, err := h.cluster.Try(h.request(name))
	rig.Must(h.T, err)
	h.cluster.Annotation = ""
}

func TestWaitingClaimHoldsItsVolume(t *testing.T) {
	for name, wait := range map[string]func(*host){
		"misfit": func(h *host) { h.cluster.WantPending(h.request("pvc-2", "protocol", iscsi), "instead of") },
		"another cluster": func(h *host) {
			h.cluster.Name = "second"
			h.cluster.WantPending(h.request("pvc-2"), "tarn recover")
			h.cluster.Name = "first"
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(rig.New(t), nfs)
				h.begin()
				h.DeleteAll("pvc-1")
				for range 40 {
					wait(h)
					h.pass(6 * time.Hour)
				}
				h.rebind("pvc-2", fromTrash)
			})
		})
	}
}

// pendingClaims implements rebind.Claims for a cluster whose claim shop/data waits for its pod's node.
type pendingClaims struct{ rebind.Claims }

func (pendingClaims) Pending() []kube.Reference {
	return []kube.Reference{{Namespace: shopData.Namespace, Name: shopData.Claim}}
}

func TestPendingClaimHoldsItsVolumeWithoutARequest(t *testing.T) {
	for _, hasRebind := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost(rig.New(t), nfs, "keepDeleted", "1d")
			h.begin("rebind", fmt.Sprint(hasRebind))
			h.DeleteAll("pvc-1")
			ctx, cancel := context.WithCancel(t.Context())
			var work sync.WaitGroup
			work.Go(func() {
				rebind.New(rebind.Config{Claims: pendingClaims{}, Hosts: h.cluster.Host, Log: quiet.Logger()}).Run(ctx)
			})
			for range 12 {
				h.pass(6 * time.Hour)
			}
			cancel()
			work.Wait()
			if isKept := len(h.Trash().List(t.Context()).Entries) == 1; isKept != hasRebind {
				t.Errorf("with rebind=%t, the volume is kept: %t", hasRebind, isKept)
			}
		})
	}
}

func TestClaimWithADataSourceKeepsItsEarlierVolumeOnceMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(rig.New(t), nfs)
		h.begin()
		h.DeleteAll("pvc-1")
		h.pass(6 * 24 * time.Hour)
		req := h.request("pvc-2")
		req.Source.VolumeID = h.MustCreate(rig.Request("template", nfs)).ID
		h.cluster.Bind(req, "starts from its data source")
		for day := 1; day <= 9; day++ {
			h.pass(24 * time.Hour)
			if isKept := len(h.Trash().List(t.Context()).Entries) == 1; day <= 7 && !isKept || day == 9 && isKept {
				t.Errorf("on day %d, the volume is kept: %t", day, isKept)
			}
		}
	})
}

func TestHoldOutlastsAnOutageButNotItsClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(rig.New(t), nfs)
		h.begin()
		h.DeleteAll("pvc-1")
		misfit := h.request("pvc-2", "protocol", iscsi)
		h.cluster.WantPending(misfit)
		time.Sleep(7*day + time.Minute)
		h.restart()
		h.pass(5 * time.Minute)
		h.cluster.WantPending(misfit, "instead of")
		h.restart()
		h.pass(23 * time.Hour)
		h.WantTrash("pvc-1")
		h.pass(2 * time.Hour)
		h.pass(time.Hour)
		h.WantTrash()
	})
}

func TestClaimThatArrivesDuringTheExpiryHoldsItsVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(rig.New(t), nfs)
		h.begin()
		h.DeleteAll("pvc-1")
		h.pass(time.Hour)
		time.Sleep(7*day - 30*time.Minute)
		h.Config.ZFS = afterInventory{h.ZFS(), func() { h.candidate() }}
		h.restart()
		h.Config.ZFS = h.ZFS()
		h.restart()
		h.WantTrash("pvc-1")
	})
}

func TestClaimsThatStartEmptyHoldNoReplacedVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(rig.New(t), nfs, "keepDeleted", "1d")
		for i := range 12 {
			h.startEmpty(fmt.Sprint("pvc-", i))
			h.DeleteAll(fmt.Sprint("pvc-", i))
			h.pass(10 * time.Hour)
			h.pass(time.Hour)
		}
		h.WantTrash("pvc-10", "pvc-11")
		wantEqual(t, "the number of notes", len(h.expired()), 1)
	})
}

func TestEndOfADeletedVolumeLeavesANote(t *testing.T) {
	for name, end := range map[string]func(*host){
		"expiry":  func(h *host) { h.pass(7*day + time.Minute) },
		"removal": func(h *host) { rig.Must(h.T, h.Trash().Discard(h.T.Context(), h.Trashed("pvc-2"))) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(rig.New(t), nfs)
				h.begin()
				first := h.candidate()
				h.startEmpty("pvc-2")
				h.DeleteAll("pvc-2")
				e := h.Trashed("pvc-2")
				end(h)
				h.restart()
				h.WantTrash()
				got := h.expired()
				if len(got) != 1 || got[0].Place != record.Expired || got[0].UUID != e.UUID || !got[0].Time.Equal(e.Deleted) ||
					got[0].Assignment != (record.Assignment{Cluster: "first", Turn: 2}) || !slices.Equal(got[0].Restored.Predecessors, []string{first.UUID}) {
					t.Errorf("the expired volumes are %+v", got)
				}
				wantEqual(t, "the only candidate for an older router", h.candidate().UUID, first.UUID)
				wantEqual(t, "whether rounds copy the note", manifest.IsNote(record.NoteProperty(record.Expired, e.UUID)), true)
			})
		})
	}
}

func TestVolumeExpiresOnlyAfterItsNote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(rig.New(t), nfs)
		h.begin()
		h.DeleteAll("pvc-1")
		h.refuse("set")
		h.pass(7*day + time.Minute)
		h.WantTrash("pvc-1")
	})
}

func TestNotesAreBounded(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.cluster.Bind(h.request("pvc-0", claimKey, "retained"), "")
	put := func(uuid, claim string, age time.Duration, predecessors ...string) {
		s, err := record.Note{Owner: volume.Owner{Namespace: "shop", Claim: claim}, Ended: time.Now().Add(-age), Predecessors: predecessors}.Setting(record.Expired, uuid)
		rig.Must(t, err)
		rig.Must(t, h.Pool.Put(dataset(record.IncomingDir), s.Name, s.Value))
	}
	left := func(claim string) (list []string, count int) {
		h.cluster.Bind(h.request("pvc-"+claim, claimKey, claim), "")
		h.DeleteAll("pvc-" + claim)
		rig.Must(t, h.Trash().Discard(t.Context(), h.Trashed("pvc-"+claim)))
		notes, err := h.Trash().ReadNotes(t.Context(), h.Pools().Find("tank"), record.Expired)
		rig.Must(t, err)
		return slices.DeleteFunc([]string{"here", "elsewhere", "old"}, func(uuid string) bool { return notes[uuid].Ended.IsZero() }), len(notes)
	}
	put("here", "retained", 300*day, "a")
	put("elsewhere", "b", 200*day, "b")
	put("old", "c", 91*day)
	wantEqual(t, "the notes", fmt.Sprint(left("x")), "[here elsewhere] 3")
	for i := range 600 {
		put(fmt.Sprint(i), "d", day)
	}
	wantEqual(t, "the notes", fmt.Sprint(left("y")), "[here] 500")
}

// afterInventory runs a function between a listing and its use.
type afterInventory struct {
	pool.ZFS
	run func()
}

func (z afterInventory) Inventory(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	defer z.run()
	return z.ZFS.Inventory(ctx, parent)
}
