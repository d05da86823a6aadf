package localaccess_test

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

const mib = 1 << 20

// fill publishes the volume, and leaves it full, with further writes in memory.
func (h *host) fill(v volume.Volume, dirtyBytes int64) {
	h.T.Helper()
	h.MustPublish(rig.To(v, rig.NodeA))
	if err := h.Pool.Write(dataset, 1<<50); !errors.Is(err, syscall.EDQUOT) && !errors.Is(err, syscall.ENOSPC) {
		h.T.Fatalf("the dataset is not full: %v", err)
	}
	h.dirtyBytes = dirtyBytes
}

func (h *host) createSized(bytes int64) volume.Volume {
	return h.MustCreate(rig.Sized(rig.With(rig.With(rig.Request("near", "nfs"), "localAccess", "true"), "thin", "true"), bytes, 0))
}

// state returns the volume after a reconcile.
func (h *host) state() report.Volume {
	h.T.Helper()
	rig.Must(h.T, h.Reconciler().Reconcile(h.T.Context()))
	all := h.Reconciler().Last().Pools[0].Volumes
	return all[slices.IndexFunc(all, func(v report.Volume) bool { return v.ID == volumeID })]
}

func (h *host) wantWrites(areSaved bool, leastBytes, mostBytes int64) {
	h.T.Helper()
	v := h.state()
	isClean, isReported := h.dirtyBytes <= 0, v.UnsavedWrites != ""
	if isClean != areSaved || isReported == areSaved || v.Published() || v.SizeBytes < leastBytes || v.SizeBytes > mostBytes {
		h.T.Errorf("%d of %d bytes are dirty, with reported=%t and published=%t", h.dirtyBytes, v.SizeBytes, isReported, v.Published())
	}
}

func TestQuotaIsRaisedOnceForEachSize(t *testing.T) {
	h := newHost(t)
	v := h.createSized(100 * mib)
	h.fill(v, 8*mib)
	if space := h.state().LocalSpace; space == nil || *space != (report.Space{SizeBytes: 100 * mib}) {
		t.Errorf("the space under the writer is %+v", space)
	}
	h.unpublish()
	h.wantWrites(true, 164*mib, 165*mib)
	if s := h.MustSnapshot("after", v.ID); s.SizeBytes != 100*mib {
		t.Errorf("the claim cannot restore a snapshot of %d bytes", s.SizeBytes)
	}

	h.fill(v, 8*mib)
	h.unpublish()
	h.wantWrites(false, 164*mib, 165*mib)

	_, _, err := h.Provisioner().Expand(t.Context(), rig.Larger(v.ID, 200*mib, 0))
	rig.Must(t, errors.Join(err, h.Pool.Inherit(t.Context(), dataset, "tarn:unsaved-writes")))
	h.fill(v, 8*mib)
	rig.Must(t, h.DrainPool(true))
	if h.dirtyBytes > 0 {
		t.Error("a forced drain has not saved the writes")
	}
}

func TestQuotaStaysWithoutUnsavedWrites(t *testing.T) {
	h := newHost(t)
	v := h.createSized(100 * mib)
	h.MustPublish(rig.To(v, rig.NodeA))
	h.noise = true // another dataset is full
	h.unpublish()
	h.noise = false
	h.fill(v, 0)
	h.unpublish()
	h.wantWrites(true, 100*mib, 100*mib)
}

func TestQuotaStaysWhileAWriterIsLeft(t *testing.T) {
	h := newHost(t)
	v := h.createSized(100 * mib)
	h.fill(v, 8*mib)
	h.pods[v.ID] = []string{pod}
	if err := h.Unpublish(t.Context(), v.ID, ""); err == nil || h.state().SizeBytes != 100*mib {
		t.Errorf("the writer has got more space: %v", err)
	}
}

func TestRaiseIsLimited(t *testing.T) {
	for name, c := range map[string]struct {
		poolFree, dirty, least, most int64
		areSaved                     bool
	}{
		"by its bound":     {poolFree: 1 << 30, dirty: 80 * mib, least: 164 * mib, most: 165 * mib},
		"by a small pool":  {poolFree: 40 * mib, dirty: 8 * mib, least: 116 * mib, most: 117 * mib, areSaved: true},
		"by a full pool":   {poolFree: 3 * mib, dirty: 2 * mib, least: 100 * mib, most: 100 * mib},
		"before the quota": {poolFree: -20 * mib, dirty: 2 * mib, least: 100 * mib, most: 100 * mib},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			v := h.createSized(100 * mib)
			space, err := h.Pool.Space(t.Context(), "tank")
			rig.Must(t, err)
			h.Pool.Resize(space.UsedBytes + 100*mib + c.poolFree)
			h.fill(v, c.dirty)
			h.unpublish()
			h.wantWrites(c.areSaved, c.least, c.most)
		})
	}
}

func TestInterruptedRaiseIsNotRepeated(t *testing.T) {
	for _, isAfter := range []bool{false, true} {
		for step, hasFailed := 1, true; hasFailed; step++ {
			h := newHost(t)
			h.fill(h.createSized(100*mib), 80*mib)
			if isAfter {
				h.Pool.FailAfterNth(step, zfs.ErrBusy)
			} else {
				h.Pool.FailNth(step, zfs.ErrBusy)
			}
			hasFailed = h.Unpublish(t.Context(), volumeID, "") != nil
			h.Pool.FailNth(0, nil)
			h.Pool.FailAfterNth(0, nil)
			h.unpublish()
			h.wantWrites(false, 164*mib, 165*mib)
		}
	}
}

func TestRelockWaitsForUnsavedWrites(t *testing.T) {
	h := newHost(t, rig.WithKMS(t))
	v := h.MustCreate(rig.Sized(rig.Encrypted("near", "nfs", "localAccess", "true", "relock", "onUnpublish"), 100*mib, 0))
	h.fill(v, 80*mib)
	h.unpublish()
	h.wantWrites(false, 164*mib, 165*mib)
	h.WantKeyLoaded("near", true)

	rig.Must(t, h.Pool.Inherit(t.Context(), dataset, "tarn:unsaved-writes"))
	h.state()
	h.WantKeyLoaded("near", false)
}

// A raise does not enlarge the reservation, so it looks like an interrupted expansion.
func TestRefusedExpansionKeepsTheRaiseOfAThickVolume(t *testing.T) {
	h := newHost(t)
	v := h.MustCreate(rig.Sized(rig.With(rig.With(rig.Request("near", "nfs"), "localAccess", "true"), "thin", "false"), 100*mib, 0))
	h.fill(v, 8*mib)
	h.unpublish()
	// With this property, only ZFS can tell whether the expansion fits.
	rig.Must(t, h.Pool.Set(t.Context(), dataset, zfs.Setting{Name: "reservation", Value: "1048576"}))
	_, _, err := h.Provisioner().Expand(t.Context(), rig.Larger(v.ID, 1<<50, 0))
	rig.WantKind(t, err, fault.Range)
	h.wantWrites(true, 164*mib, 165*mib)
}

func TestDemotionRaisesNoQuota(t *testing.T) {
	h := newHost(t)
	h.fill(h.createSized(100*mib), 8*mib)
	p := h.Pools().Find("tank")
	p.SetRole(record.Role{Revision: 2, IsStandby: true})
	rig.Must(t, h.Mover().Withdraw(t.Context(), p))
	if space, err := h.Pool.Space(t.Context(), dataset); err != nil || space.RefquotaBytes != 100*mib {
		t.Errorf("the standby has a quota of %d: %v", space.RefquotaBytes, err)
	}
}
