package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func (h *host) thickWith(name string, bytes int64) {
	r := rig.Sized(rig.Request(name, nfs), 8*rig.MiB, 0)
	maps.Copy(r.Parameters, map[string]string{"backup": "offsite", namespaceKey: "shop", claimKey: name, "csi.storage.k8s.io/pv/name": name, "thin": "false"})
	h.MustCreate(r)
	rig.Must(h.T, h.Pool.Write(dataset(name), bytes))
	h.write(name, name+"1")
}

func (h *host) checksTrashDuringTheRead() {
	rig.Must(h.T, errors.Join(h.Reconcile(h.T.Context()), h.Trash().CheckHeadroom(h.T.Context(), h.pool())))
	h.WantTrash("deleted")
	h.repo.During("read", func(ctx context.Context) error {
		h.T.Log("free:", h.freeBytes())
		return h.Trash().CheckHeadroom(ctx, h.pool()) // as every five seconds
	})
	h.run().ok()
	h.WantTrash("deleted")
}

func TestTrashDoesNotYieldToSnapshots(t *testing.T) {
	for name, sizes := range map[string][]int64{"one": {6}, "two": {3, 3}} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.PutInTrash("deleted", 20*rig.MiB)
			for i, size := range sizes {
				h.thickWith(fmt.Sprint("v", i), size*rig.MiB)
			}
			h.crowd(12 * rig.MiB)
			h.checksTrashDuringTheRead()
		})
	}
}

func TestTrashDoesNotYieldToTheSnapshotOfAnIdleVolume(t *testing.T) {
	h := newHost(t)
	h.PutInTrash("deleted", 20*rig.MiB)
	h.thickWith("idle", 6*rig.MiB)
	h.create("small", nfs)
	h.run().ok()
	h.write("small", "small2")
	h.crowd(12 * rig.MiB)
	h.checksTrashDuringTheRead()
}

func TestManySnapshotsLeaveHalfOfTheHeadroom(t *testing.T) {
	onSlowLink(t, func(t *testing.T, h *liveHost) {
		for i := range 8 {
			h.thickWith(fmt.Sprint("large", i), rig.MiB/2)
		}
		h.crowd(10 * rig.MiB)
		h.Pool.Resize(100 * rig.MiB)
		h.start()
		h.pass(10 * time.Minute)
		rig.Must(t, h.Pool.Write(dataset("neighbour"), h.freeBytes()-2*rig.MiB))
		h.pass(time.Minute)
		if n := h.temporarySnapshots(); n > 0 && h.freeBytes() < 5*rig.MiB {
			t.Errorf("%d snapshots hold the pool at %d free bytes", n, h.freeBytes())
		}
	})
}

func TestSnapshotIsGivenUpWhileAReceiptWaits(t *testing.T) {
	onSlowLink(t, func(t *testing.T, h *liveHost) {
		h.thickWith("a", 3*rig.MiB)
		h.thickWith("large", 6*rig.MiB)
		h.crowd(20 * rig.MiB)
		h.repo.During("receipt", func(ctx context.Context) error { return h.link.delay(ctx, 50*time.Minute) })
		h.start()
		h.pass(30 * time.Second)
		rig.Must(t, h.Pool.Write(dataset("neighbour"), h.freeBytes()-rig.MiB/8))
		h.pass(20 * time.Minute)
		if n := h.temporarySnapshots(); n > 0 && h.freeBytes() < 5*rig.MiB {
			t.Errorf("%d snapshots remain 20 minutes after the pool got down to %d free bytes; %d uploads run", n, h.freeBytes(), h.link.count(0))
		}
	})
}

func TestRestoreSparesOtherDatasetsOfThePool(t *testing.T) {
	h := newHost(t)
	h.create("a", iscsi)
	h.run().ok()
	h.forgetAllocations()
	h = h.replacement()
	h.Pool.Resize(100 * rig.MiB)
	rig.Must(t, errors.Join(h.Pool.Make("tank/other-driver"), h.Pool.Write("tank/other-driver", 50*rig.MiB)))
	h.repo.During("restore", func(context.Context) error {
		err := h.Pool.Write(h.zfs.Opened, 60*rig.MiB)
		if free := h.freeBytes(); free < rig.MiB {
			t.Errorf("the restore has left %d bytes: %v", free, err)
		}
		return err
	})
	h.restore(RestoreRequest{}).fails("it was stopped")
}

func TestOlderSnapshotDoesNotBeatANewerIncompleteBackup(t *testing.T) {
	h := newHost(t)
	v := h.create("a", nfs, "backups", "last=1,yearly=1")
	h.MustSnapshot("january", v.ID)
	h.now = time.Now().Add(30 * day)
	h.repo.Unreadable = lacking("/deep")
	h.write("a", "a2")
	h.run().fails("lacks /deep")
	rig.Must(t, errors.Join(h.Pool.Put(dataset("a"), "refreservation", "2M"), h.Pool.Write(dataset("a"), rig.MiB)))
	h.write("a", "a3")
	h.Pool.Resize(0)
	h.run().fails("no room")
	other := h.replacement()
	a := other.restore(RestoreRequest{Incomplete: true})
	h.forget(h.backups, ForgetRequest{Expired: true})
	other.wantRestored(a, "a2")
}
