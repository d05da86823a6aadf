package backup

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// parentOfRun changes the volume a, backs it up, and returns the parent that restic got.
func (h *host) parentOfRun() restic.Parent {
	h.T.Helper()
	h.write("a", fmt.Sprint("a", len(h.repo.Parents)+1))
	h.run("a")
	return h.repo.Parents[len(h.repo.Parents)-1]
}

func TestParentBoundsTheInstantOfItsSnapshot(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.now = time.Now().Add(-time.Hour) // the snapshot takes that long
	began := time.Now()
	first := h.run().ok().Backups[0]
	h.run().ok() // an idle backup has a later time
	h.restart()
	p := h.parentOfRun()
	if p.ID != first.Data || !p.From.Before(first.Time) || first.Time.Sub(p.From) > time.Minute || !p.To.After(began) || time.Until(p.To) > time.Minute {
		t.Errorf("got the parent %+v for a snapshot between %v and %v", p, first.Time, began)
	}
}

func TestAllFilesAreReadAfterARollback(t *testing.T) {
	h := newHost(t)
	v := h.create("a", nfs)
	h.MustSnapshot("s", v.ID)
	h.parentOfRun()
	plan, err := h.Reverter().Plan(t.Context(), rollback.Target{VolumeID: v.ID, Snapshot: "s"})
	rig.Must(t, err)
	_, err = h.Reverter().Apply(t.Context(), plan.Plan.Request(false))
	rig.Must(t, err)
	wantEqual(t, "the parent after the rollback", h.parentOfRun().ID, "")

	h.repo.Fail("receipt", errNetwork) // the bookmark moves on, and a rollback could precede it
	wantEqual(t, "a parent is used", h.parentOfRun().ID != "", true)
	clear(h.repo.Hooks)
	wantEqual(t, "the parent without its bookmark", h.parentOfRun().ID, "")
}

// dropAdditions turns all receipts into those of backups by version 0.4.0.
func (h *host) dropAdditions() {
	for _, id := range h.repo.Tagged(catalog.ReceiptTag) {
		s := h.repo.Stored[id]
		r, err := catalog.Decode([]byte(s.Content))
		rig.Must(h.T, err)
		for i := range r.Backups {
			r.Backups[i].Additions = catalog.Additions{}
		}
		content, err := json.Marshal(r)
		rig.Must(h.T, err)
		s.Content, s.Size = string(content), len(content)
		h.repo.Stored[id] = s
	}
	h.restart()
}

func TestBackupsOfAnOlderVersionAreReadAgain(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.create("disk", iscsi)
	h.run().ok()
	for range 2 {
		h.dropAdditions()
		wantEqual(t, "the files are unchanged", h.run("a").ok().Backups[0].Unchanged, false)
		wantEqual(t, "the parent", h.repo.Parents[len(h.repo.Parents)-1].ID, "")
		wantEqual(t, "the disk is unchanged", h.run("disk").ok().Backups[0].Unchanged, false)
		for range 2 {
			wantEqual(t, "the files are unchanged later", h.run("a").ok().Backups[0].Unchanged, true)
			wantEqual(t, "the disk is unchanged later", h.run("disk").ok().Backups[0].Unchanged, true)
		}
	}
}

func lacking(file string) volume.Missing { return volume.Missing{Files: []string{file}} }

func TestRestoreRecordsTheFilesThatItLacks(t *testing.T) {
	h := newHost(t, rig.WithKMS(t))
	h.create("a", nfs, "encryption", "on")
	h.run().ok()
	h = h.replacement(rig.WithKMS(t))
	h.repo.Unwritable = lacking("/deep")
	h.wantRestored(h.restore(RestoreRequest{}), "a1")
	wantEqual(t, "the missing files", h.volume("a").MissingFiles(), "/deep")
}
