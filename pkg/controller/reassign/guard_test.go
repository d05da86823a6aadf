package reassign_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// newSmallHost has a pool of 1000 MiB, whose headroom is 100 MiB. The trash has pvc-1 with 300 MiB.
func newSmallHost(t *testing.T) *host {
	h := newHost(rig.New(t, rig.WithKMS(t)), nfs)
	h.limit(1000 * rig.MiB)
	h.begin()
	rig.Must(t, h.Pool.Write(dataset("pvc-1"), 300*rig.MiB))
	h.DeleteAll("pvc-1")
	h.MustCreate(rig.Request("live", nfs))
	return h
}

func (h *host) bytes(name, property string) int64 {
	n, _ := strconv.ParseInt(h.Property(name, property), 10, 64) // "none" is zero
	return n
}

// leave writes to the volume "live" until the pool has this much free space.
func (h *host) leave(bytes int64) {
	h.T.Helper()
	rig.Must(h.T, h.Pool.Write(dataset("live"), h.bytes(rig.Parent, "available")-bytes))
}

func thick(name string, bytes int64) provision.CreateRequest {
	return rig.Sized(rig.With(rig.Request(name, nfs), "thin", "false"), bytes, 0)
}

func TestDeletedVolumeStaysUntilATenthOfTheHeadroomIsLeft(t *testing.T) {
	h := newSmallHost(t)
	h.leave(80 * rig.MiB)
	h.WantTrash("pvc-1")
	h.leave(11 * rig.MiB)
	h.WantTrash("pvc-1")
	h.leave(9 * rig.MiB)
	h.WantTrash()
	h.cluster.WantPending(h.request("pvc-2"), "destroyed early")
}

func TestOtherTrashIsEvictedFirst(t *testing.T) {
	h := newSmallHost(t)
	h.PutInTrash("newer", 20*rig.MiB)
	h.leave(5 * rig.MiB)
	h.WantTrash("pvc-1")
}

func TestCapacityOmitsTheDeletedVolume(t *testing.T) {
	h := newSmallHost(t)
	h.PutInTrash("other", 100*rig.MiB)
	h.WantTrash("pvc-1", "other")
	free, _, _, err := h.Capacity(t.Context(), map[string]string{"protocol": nfs}, nil)
	rig.Must(t, err)
	state := h.Trash().State(h.Pools().Find("tank"))
	wantEqual(t, "the MiB of trash in the capacity", (free-h.bytes(rig.Parent, "available"))/rig.MiB, 100)
	wantEqual(t, "the guarded MiB", state.GuardedBytes/rig.MiB, 300)
}

func TestNoRequestEvictsTheDeletedVolume(t *testing.T) {
	create := func(h *host, r provision.CreateRequest) error {
		_, err := h.Create(h.T.Context(), r)
		return err
	}
	// Each request takes 100 MiB.
	for name, request := range map[string]func(*host) error{
		"thick":     func(h *host) error { return create(h, thick("new", 100*rig.MiB)) },
		"encrypted": func(h *host) error { return create(h, rig.With(thick("new", 100*rig.MiB), "encryption", "on")) },
		"clone":     func(h *host) error { return create(h, rig.From(thick("new", 100*rig.MiB), rig.OfVolume("tank/small"))) },
		"expansion": func(h *host) error {
			_, _, err := h.Expand(h.T.Context(), rig.Larger("tank/full", 210*rig.MiB, 0))
			return err
		},
		"snapshot": func(h *host) error {
			_, err := h.CreateGroup(h.T.Context(), "g", []string{"tank/full"}, nil)
			return err
		},
	} {
		for _, free := range []int64{50, 105} {
			t.Run(fmt.Sprint(name, " with ", free, " MiB"), func(t *testing.T) {
				h := newSmallHost(t)
				h.MustCreate(rig.Sized(rig.Request("small", nfs), 100*rig.MiB, 0))
				h.MustCreate(thick("full", 110*rig.MiB))
				rig.Must(t, h.Pool.Write(dataset("full"), 100*rig.MiB))
				h.leave(free * rig.MiB)
				rig.WantKind(t, request(h), fault.Exhausted, "tarn trash list")
				h.WantTrash("pvc-1")
			})
		}
	}
}

func TestRequestEvictsOtherTrashToStayAboveTheFloor(t *testing.T) {
	h := newSmallHost(t)
	h.PutInTrash("other", 20*rig.MiB)
	h.leave(105 * rig.MiB)
	for range 2 {
		h.MustCreate(thick("new", 100*rig.MiB))
	}
	h.WantTrash("pvc-1")
}

func TestConcurrentRequestsShareTheRoom(t *testing.T) {
	h := newSmallHost(t)
	h.leave(205 * rig.MiB)
	p := h.Pools().Find("tank")
	release, err := h.Room().Admit(context.Background(), p, room.NeedsBytes(p, 100*rig.MiB))
	rig.Must(t, err)
	_, err = h.Create(t.Context(), thick("new", 100*rig.MiB))
	rig.WantKind(t, err, fault.Exhausted)
	release()
	h.MustCreate(thick("new", 100*rig.MiB))
}

func TestReservationOfARebindEvictsNoOtherVolume(t *testing.T) {
	h := newSmallHost(t)
	request := func(name string) provision.CreateRequest {
		return rig.Sized(h.request(name, claimKey, "wal", "thin", "false"), 100*rig.MiB, 0)
	}
	h.cluster.Bind(request("pvc-w1"), "")
	h.DeleteAll("pvc-w1")
	h.leave(105 * rig.MiB)
	h.cluster.Bind(request("pvc-w2"), fromTrash)
	h.WantTrash("pvc-1")
	wantEqual(t, "the reservation", h.bytes(dataset("pvc-w2"), "refreservation"), 0)
}

func TestCloneInTheTrashDoesNotTakeItsOriginAlong(t *testing.T) {
	h := newSmallHost(t)
	v := h.cluster.Bind(h.request("pvc-2"), fromTrash)
	h.MustCreate(rig.KeptFor7d(rig.From(rig.Request("clone", volume.NFS), rig.OfVolume(v.ID))))
	rig.Must(t, h.Pool.Write(dataset("clone"), 20*rig.MiB))
	h.DeleteAll("pvc-2", "clone")
	h.leave(5 * rig.MiB)
	h.WantTrash("pvc-2")
}
