package backup

import (
	"cmp"
	"context"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

// crowd gives the pool a size of 100 MiB, of which jobs must leave 5 MiB, and fills it up to the given free space.
func (h *host) crowd(freeBytes int64) {
	h.MustCreate(rig.Request("neighbour", nfs))
	h.Pool.Resize(100 * rig.MiB)
	rig.Must(h.T, h.Pool.Write(dataset("neighbour"), h.freeBytes()-freeBytes))
}

func (h *host) freeBytes() int64 {
	bytes, err := h.Pool.Available(h.T.Context(), rig.Parent)
	rig.Must(h.T, err)
	return bytes
}

// forgetAllocations makes the backups look like those of version 0.4.0.
func (h *host) forgetAllocations() {
	for _, id := range h.repo.Tagged(catalog.ReceiptTag) {
		s := h.repo.Stored[id]
		s.Content = strings.ReplaceAll(s.Content, "allocatedBytes", "forgottenBytes")
		h.repo.Stored[id] = s
	}
}

func TestDryRunAndRestoreRefuseTheSameVolumes(t *testing.T) {
	h := newHost(t)
	for _, name := range []string{"a", "b", "c"} {
		h.create(name, nfs, "thin", "false")
	}
	h.run().ok()
	h.crowd(10 * rig.MiB)
	req := RestoreRequest{Scope: Scope{Selection: catalog.Selection{Namespace: "shop"}}, Options: restore.Options{As: "trial/"}}
	for _, req.DryRun = range []bool{true, false, true} {
		wantEqual(t, "the accepted volumes", len(h.restore(req).fails("shop/c: it needs 2Mi").Backups), 2)
	}
	req.Pin = &Pin{}
	wantEqual(t, "the volumes of a running restore", len(h.restore(req).ok().Backups), 3)
	h.wantCalls("restore", 2)
	h.wantTidy()
}

// rebuiltWithThinDisk returns a new host with 48 MiB, and the claim of a disk of 64 MiB that has six bytes.
func rebuiltWithThinDisk(t *testing.T) (*host, func() error) {
	h := newHost(t)
	h.cluster("first").Bind(rig.Sized(claim("pvc-1", iscsi), 64*rig.MiB, 0), "")
	h.write("pvc-1", "orders")
	h.run().ok()
	h = h.replacement()
	h.crowd(48 * rig.MiB)
	c := h.cluster("second")
	return h, func() error {
		_, err := c.Try(rig.Sized(claim("pvc-2", iscsi), 64*rig.MiB, 0))
		return err
	}
}

func TestThinDiskNeedsOnlyItsAllocatedBytes(t *testing.T) {
	for _, isKnown := range []bool{true, false} {
		h, bind := rebuiltWithThinDisk(t)
		if !isKnown {
			h.forgetAllocations()
			h.restore(RestoreRequest{DryRun: true}).ok().warns("may need up to 64Mi")
		}
		rig.Must(t, bind())
		wantEqual(t, "the text", h.zfs.Read(dataset("pvc-2")), "orders")
	}
}

func TestRetriesOfAClaimDoNotFillThePoolAgain(t *testing.T) {
	h, bind := rebuiltWithThinDisk(t)
	h.forgetAllocations()
	h.repo.During("restore", func(context.Context) error {
		err := h.Pool.Write(h.zfs.Opened, 60*rig.MiB)
		if free := h.freeBytes(); free < 3*rig.MiB {
			t.Errorf("the restore has left %d bytes", free)
		}
		return err
	})
	rig.WantKind(t, bind(), fault.Exhausted, "it was stopped after 4")
	rig.WantKind(t, bind(), fault.Exhausted, "an earlier attempt")
	h.wantCalls("restore", 1)
	h.wantTidy()
	h.Pool.Resize(130 * rig.MiB)
	rig.Must(t, bind())
}

func TestBackupYieldsItsSnapshotToThePods(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs, "thin", "false")
	rig.Must(t, h.Pool.Write(dataset("a"), 3*rig.MiB/2))
	h.write("a", "a2")
	h.crowd(4 * rig.MiB)
	h.run().fails("no room for a snapshot")

	h.Pool.Resize(110 * rig.MiB)
	rig.Must(t, h.Reconcile(t.Context()))
	h.repo.During("read", func(ctx context.Context) error {
		err := h.Pool.Write(dataset("neighbour"), h.freeBytes()-2*rig.MiB)
		poll.Until(t, "the backup is stopped", func() bool { return ctx.Err() != nil })
		return cmp.Or(err, ctx.Err())
	})
	h.run().fails("its snapshot holds")
	h.wantTidy()
	h.Pool.Resize(rig.GiB)
	h.run().ok()
	h.wantSaved("a2")
}
