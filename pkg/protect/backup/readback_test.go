package backup

import (
	"context"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

func (h *host) wantReadBack(want ...time.Time) {
	h.T.Helper()
	rows := h.answer(h.machine().List(h.T.Context(), named("a"), silent)).Backups
	wantEqual(h.T, "the number of backups", len(rows), len(want))
	for i, b := range rows {
		wantEqual(h.T, "the time since which the backup was read back", b.ReadBack, want[i])
	}
}

func (h *host) verifyPart(subset string) time.Time {
	h.now = h.now.Add(time.Minute)
	h.answer(h.backups.Verify(h.T.Context(), VerifyRequest{Subset: subset}, silent))
	return h.now
}

func TestReadBackNeedsAllParts(t *testing.T) {
	h := newHost(t)
	var never time.Time
	h.create("a", nfs, "backups", "last=99,yearly=1")
	h.run().ok()
	began := h.verifyPart("1/12")
	for part := int64(1); part < catalog.Parts; part++ {
		h.verifyPart("99%")
		h.wantReadBack(never)
		h.verifyPart(catalog.Subset(part))
	}
	h.run().ok() // the idle volume shares its data
	h.write("a", "a2")
	h.run().ok()
	h.wantReadBack(began, began, never)
	h.repo.Rotten["a1"] = true
	h.wantReadBack(never, never, h.verifyPart(""))
}

func TestVerificationDuringAnUploadDoesNotReadItBack(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.repo.During("read", func(ctx context.Context) error {
		h.now = h.now.Add(time.Minute)
		_, err := h.machine().Verify(ctx, VerifyRequest{}, silent)
		h.now = h.now.Add(time.Minute)
		return err
	})
	h.run().ok()
	h.wantReadBack(time.Time{})
}

func TestCheckThatSkipsDataReadsNothingBack(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.create("b", nfs)
	h.run().ok()
	h.repo.Rotten["b1"], h.repo.SkipsData = true, true
	h.verify().fails("lost data")
	h.wantReadBack(time.Time{})
}
