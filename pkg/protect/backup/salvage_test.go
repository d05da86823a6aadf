package backup

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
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

// salvageClaim returns a new host, on which the newest backup of backUpClaim's volume was salvaged, and that volume's UUID.
func (h *host) salvageClaim(text string) (_ *host, uuid, salvaged string) {
	uuid = h.volume("pvc-1").UUID
	h.repo.Rotten[text] = true
	h = h.replacement()
	return h, uuid, h.restore(RestoreRequest{Scope: named(uuid), Salvages: true}).fails("lost in the repository").Backups[0].Restored.ID
}

func TestClaimGetsASalvagedVolumeOnlyByItsID(t *testing.T) {
	h := newHost(t)
	h.backUpClaim(nfs)
	h, uuid, salvaged := h.salvageClaim("orders")
	c := h.cluster("first")
	for _, c.Annotation = range []string{"", uuid} {
		c.WantPending(claim("pvc-2", nfs), "--salvage")
	}
	h.forget(h.backups, ForgetRequest{Scope: named(uuid), Damaged: true}).ok()
	c.WantPending(claim("pvc-2", nfs))
	c.Annotation = salvaged
	c.Bind(claim("pvc-2", nfs), "restored without /data")
	wantEqual(t, "the event has a time without a value", strings.Contains(c.Event, "0001-"), false)
}

func TestClaimPrefersWholeDataToASalvagedVolume(t *testing.T) {
	for _, want := range []string{"orders", "newer"} {
		h := newHost(t)
		h.backUpClaim(nfs)
		h.write("pvc-1", "newer")
		h.run().ok()
		h, _, _ = h.salvageClaim("newer")
		if isHealed := want == "newer"; isHealed {
			clear(h.repo.Lost)
			h.verify().ok()
		}
		h.cluster("first").Bind(claim("pvc-2", nfs), fromBackup)
		wantEqual(t, "the claim's data", h.zfs.Read(dataset("pvc-2")), want)
	}
}

// Version 0.5.0 takes an unused copy unless it is older than the backups, by one of two times.
func TestSalvagedVolumeAndItsCopyHaveNoTimeOfACopy(t *testing.T) {
	h := newHost(t)
	h.backUpClaim(nfs)
	h, _, _ = h.salvageClaim("orders")
	salvaged := h.volume("pvc-1")
	h.run().ok()
	copied := h.volume(h.restore(beside(salvaged.UUID)).ok().warns("restored in part").Backups[0].Restored.Name)
	for _, v := range []*record.Volume{salvaged, copied} {
		use := record.ReadRestored(v.Dataset).Use
		wantEqual(t, "the time of a copy is missing", use.CopyOf.IsZero() && v.Assignment().Time.IsZero(), true)
		wantEqual(t, "the time of the data", use.DataTime(), monday.Add(time.Minute))
	}
}

func TestClaimGetsTheSalvageOfASoundBackup(t *testing.T) {
	h, _ := rebuilt(t)
	h.restore(RestoreRequest{Salvages: true}).ok()
	h.cluster("first").Bind(claim("pvc-2", nfs), fromBackup)
	h.wantOnly("pvc-2", "orders")
}
