package backup

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func (h *host) wantIncomplete(words string) {
	h.T.Helper()
	wantText(h.T, "the problem", h.backups.Status()[0].Incomplete[h.volume("a").UUID], words)
}

func TestIncompleteBackupsKeepTheCompleteOneAndDoNotPileUp(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs, "backups", "daily=1")
	h.step(0)
	complete := h.volume("a").LastBackup()
	h.repo.Unreadable = lacking("/deep")
	for _, text := range []string{"a2", "a3", "a4"} {
		h.write("a", text)
		h.step(day)
		h.step(time.Hour)
		h.wantSaved("a1 " + text)
		h.wantIncomplete("lacks /deep")
	}
	h.wantCalls("read", 4)
	wantEqual(t, "snapshots with data", len(h.repo.Tagged(catalog.DataTag)), 2)
	wantEqual(t, "the mark", h.volume("a").LastBackup(), complete)
	h.restart()
	h.step(tick)
	h.wantIncomplete("lacks /deep")
	h.wantStatus("", "", "")
	h.list().ok().warns("lacks /deep")
	h.run().fails("lacks /deep")

	h.repo.Unreadable = volume.Missing{} // the volume is idle, but its files are readable again
	wantEqual(t, "unchanged", h.run().ok().Backups[0].Unchanged, false)
	wantEqual(t, "a parent is used", h.repo.Parents[len(h.repo.Parents)-1].ID != "", true)
	h.wantIncomplete("")
	h.wantSaved("a4")
	h.wantTidy()
}

func TestIncompleteBackupClearsAwayFailedTries(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.repo.Unreadable = lacking("/deep")
	h.repo.During("receipt", func(context.Context) error { return errNetwork })
	h.run().fails(errNetwork.Error())
	h.run().fails("lacks /deep")
	wantEqual(t, "snapshots with data", len(h.repo.Tagged(catalog.DataTag)), 1)

	rig.Must(t, h.repo.Forget(t.Context(), h.repo.Tagged(catalog.DataTag))) // as version 0.4.0 may
	wantEqual(t, "backups", len(h.list().ok().warns("").Backups), 0)
}

func TestIncompleteBackupIsRestoredOnlyOnRequest(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.run().ok()
	h.create("b", nfs)
	h.write("a", "a2")
	h.repo.Unreadable = lacking("/deep")
	h.run().fails("lacks /deep")

	older := h.replacement()
	older.wantRestored(older.restore(RestoreRequest{}).warns("--incomplete").fails("shop/b").fails("--incomplete"), "a1")
	wantEqual(t, "the missing files", older.volume("a").MissingFiles(), "")
	newer := h.replacement()
	newer.wantRestored(newer.restore(RestoreRequest{Incomplete: true}).ok().warns("/deep"), "a2 b1")
	wantEqual(t, "the missing files", newer.volume("a").MissingFiles(), "/deep")
}

func TestRestoreThatLacksAFileKeepsTheOthersAndFails(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.run().ok()
	h.repo.Unwritable = lacking("/deep")
	for range 2 {
		h.wantRestored(h.restore(beside("a")).fails("without /deep"), "a1")
	}
	dir := filepath.Join(t.TempDir(), "files")
	h.restore(RestoreRequest{Scope: named("a"), To: dir, Paths: []string{"."}}).fails("/deep")
	_, err := os.Stat(filepath.Join(dir, "data"))
	rig.Must(t, err)
}

func TestClaimGetsAnIncompleteBackupOnlyOnRequest(t *testing.T) {
	h := newHost(t)
	h.backUpClaim(nfs)
	h.write("pvc-1", "newer")
	h.repo.Unreadable = lacking("/deep")
	uuid := h.run().fails("lacks /deep").Backups[0].UUID
	h = h.replacement()
	c := h.cluster("first")
	c.WantPending(claim("pvc-2", nfs), "lacks /deep", "--incomplete")
	c.Annotation = h.restore(RestoreRequest{Scope: named(uuid), Incomplete: true}).ok().Backups[0].Restored.ID
	c.Bind(claim("pvc-2", nfs), "without /deep")
	h.wantOnly("pvc-2", "newer")
}

func TestClaimIsWarnedOfTheFilesThatItsRestoreLacks(t *testing.T) {
	h, c := rebuilt(t)
	h.repo.Unwritable = lacking("/deep")
	_, err := c.Try(claim("pvc-2", nfs))
	rig.WantKind(t, err, fault.Aborted, "without /deep")
	c.Bind(claim("pvc-2", nfs), "without /deep")
	h.wantOnly("pvc-2", "orders")
}
