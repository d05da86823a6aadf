package backup

import (
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

func salvaging(name string) RestoreRequest {
	req := beside(name)
	req.Salvages = true
	return req
}

func TestSalvage(t *testing.T) {
	for form, lost := range map[string]string{"files": "/data (lost", "image": "bytes 0 to 1 (lost", "segments": "bytes 0 to 1 (lost"} {
		t.Run(form, func(t *testing.T) {
			h, protocol := newHost(t), iscsi
			if h.useSegments(form == "segments"); form == "files" {
				protocol = nfs
			}
			h.create("a", protocol)
			h.run().ok()
			h.repo.Rotten["a1"] = true
			h.restore(beside("a")).fails("tarn backup verify")
			h.wantCalls("check", 0)

			b := h.restore(salvaging("a")).fails(lost).Backups[0]
			h.wantCalls("check", 1)
			wantText(t, "the list in the result", b.Lost.String(), lost)
			wantEqual(t, "the backup is damaged", b.Damaged, true)
			salvaged := h.volume(b.Restored.Name)
			wantText(t, "the record", salvaged.MissingFiles(), lost)
			content, isTracked := record.StoredContent(salvaged.Dataset)
			wantEqual(t, "a node may format the volume", isTracked && !content.Written, false)
			h.restore(salvaging("a")).fails(lost).warns("already exists")
			h.restore(beside("a")).fails("--salvage")

			h.verify().fails("--salvage")
			h.restart()
			again := salvaging("a")
			again.As = "again"
			h.restore(again).fails(lost)
			h.wantCalls("check", 2)

			delete(h.repo.Lost, "a1")
			h.verify().ok()
			h.wantRestored(h.restore(beside("a")).ok(), "a1")
		})
	}
}

func TestSalvageOfASoundBackupSucceeds(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.run().ok()
	h.wantRestored(h.restore(salvaging("a")).ok(), "a1")
	h.wantCalls("check", 0)
}

func TestNoRepairDiscardsUnrecordedLengths(t *testing.T) {
	h := newHost(t)
	h.create("a", iscsi)
	h.run().ok()
	h.repo.Rotten["a1"], h.repo.IndexErr = true, errors.New("no answer")
	h.verify().fails("no answer")
	h.wantCalls("repair", 0)
	h.wantStatus("", "", "a pack is bad")
}

func TestForgetKeepsTheLastCopyUnlessItIsNamed(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	for _, text := range []string{"a1", "a2", "a3"} {
		h.write("a", text)
		h.run().ok()
	}
	h.repo.Rotten["a1"], h.repo.Rotten["a3"] = true, true
	h.verify().fails("lost data")
	h.repo.Fail("prune", errors.New("index is not complete"))
	for _, scope := range []Scope{{}, {Selection: catalog.Selection{Namespace: "shop"}}} {
		h.forget(h.backups, ForgetRequest{Scope: scope, Damaged: true}).ok().warns("--salvage")
		h.wantSaved("a2 a3!")
	}
	h.forget(h.backups, ForgetRequest{Scope: named("a"), Damaged: true}).fails("index is not complete")
	h.wantSaved("a2")
}
