package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/sendstream"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func (h *host) useSegments(on bool) {
	h.usesSegments = on
	h.connect()
}

// hostWithSegments returns a host with one backup of the disk a.
func hostWithSegments(t *testing.T, pairs ...string) *host {
	h := newHost(t, rig.WithKMS(t))
	h.useSegments(true)
	h.create("a", iscsi, append([]string{"backups", "last=99,yearly=1"}, pairs...)...)
	h.wantMethod("", "full")
	return h
}

// wantMethod writes a text unless it is empty, and checks how the disk a is backed up.
func (h *host) wantMethod(text, want string) Row {
	if h.T.Helper(); text != "" {
		h.write("a", text)
	}
	b, got := h.run("a").ok().Backups[0], "full"
	switch {
	case b.Unchanged:
		got = "idle"
	case !b.HasSegments():
		got = "image"
	case b.Segments.IsIncremental:
		got = "incremental"
	case b.Audits.Last.Equal(b.Time):
		got = "audit"
	}
	wantEqual(h.T, "the method", got, want)
	return b
}

func (h *host) wantRestoredAt(b Row, want string) answer {
	h.T.Helper()
	req := beside("a")
	req.At = b.Time
	a := h.restore(req).ok()
	h.wantRestored(a, want)
	return a
}

func (h *host) wantSuspects(want ...Row) {
	h.T.Helper()
	got := slices.DeleteFunc(h.answer(h.machine().List(h.T.Context(), named("a"), silent)).ok().Backups, func(r Row) bool { return !r.Suspect })
	if !slices.EqualFunc(got, want, func(a, b Row) bool { return a.ID == b.ID }) {
		h.T.Fatalf("the suspects are %+v, want %+v", got, want)
	}
}

func TestBothFormsShareARepository(t *testing.T) {
	h := hostWithSegments(t)
	wantEqual(t, "the read bytes", h.wantMethod("a2", "incremental").Transfer.ReadBytes, 2)
	idle := h.wantMethod("", "idle")
	wantEqual(t, "the cost of an idle disk", *idle.Transfer, catalog.Transfer{})
	h.useSegments(false)
	h.wantMethod("", "image")
	image := h.wantMethod("a3", "image")
	h.wantRestoredAt(idle, "a2")
	h.useSegments(true)
	h.wantMethod("", "idle")
	h.wantRestoredAt(h.wantMethod("a4", "full"), "a4")
	h.wantRestoredAt(image, "a3")
	h.wantTidy()
}

func (h *host) dropBookmark() {
	rig.Must(h.T, h.zfs.DestroyBookmark(h.T.Context(), dataset("a"), record.BackupBookmark))
}

// misplaceBookmark marks the present state, so a stream from the bookmark has no changes.
func (h *host) misplaceBookmark(ctx context.Context) error {
	h.dropBookmark()
	_, err := h.zfs.SnapshotEach(ctx, []string{dataset("a@other")})
	return errors.Join(err, h.zfs.Bookmark(ctx, dataset("a@other"), record.BackupBookmark))
}

func TestEachDoubtReadsAllData(t *testing.T) {
	for name, doubt := range map[string]func(*host){
		"lost bookmark":         (*host).dropBookmark,
		"other bookmark":        func(h *host) { rig.Must(h.T, h.misplaceBookmark(h.T.Context())) },
		"bookmark that changes": func(h *host) { h.repo.During("segments", h.misplaceBookmark) },
		"receive":               func(h *host) { h.zfs.Received.Last = map[string]int64{"/csi/a": 1 << 60} },
		"unreadable history":    func(h *host) { h.zfs.HistoryErr = errors.New("damaged") },
		"overwritten history":   func(h *host) { h.zfs.Received.Since = 1 << 60 },
		"promotion":             func(h *host) { h.pool().SetRole(record.Role{Revision: 1, Lineage: record.Lineage{Generation: 1}}) },
		"unreadable parent":     func(h *host) { h.repo.During("segments", func(context.Context) error { return errors.New("lost") }) },
		"unfit parent":          func(h *host) { h.repo.During("read", func(context.Context) error { return restic.ErrUnfitParent }) },
		"damaged parent": func(h *host) {
			h.repo.Rotten["a1"] = true
			h.verify().fails("lost data")
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := hostWithSegments(t)
			h.write("a", "a2")
			doubt(h)
			h.wantRestoredAt(h.wantMethod("", "full"), "a2")
			h.zfs.Received, h.zfs.HistoryErr = zfs.Receives{}, nil
			h.wantMethod("a3", "incremental")
		})
	}
}

func TestFailedRunCostsNoFullRead(t *testing.T) {
	h := hostWithSegments(t)
	for _, verb := range []string{"segments", "read", "receipt"} {
		h.write("a", verb)
		h.repo.During(verb, func(context.Context) error { return restic.ErrStalled })
		h.run("a").fails("no progress")
		h.wantRestoredAt(h.wantMethod("", "incremental"), verb)
	}
}

// The disk returns to its first text, so the ranges from the old bookmark do not fit the newest backup.
func TestInterruptedRunWithSegments(t *testing.T) {
	atEachStep(t, func(h *host) {
		h.useSegments(true)
		h.create("a", iscsi)
		h.run().ok()
		h.write("a", "a2")
	}, func(h *host) answer { return h.run() }, func(h *host, _ answer) {
		h.wantSavedLike("a1( a2)?")
		h.write("a", "a1")
		h.step(day)
		h.wantSavedLike("a1( a2)? a1")
		h.wantTidy()
	})
}

func TestObstaclesGiveAnImage(t *testing.T) {
	h := hostWithSegments(t, "encryption", "on")
	for _, obstacle := range []*error{&h.repo.NoFUSE, &h.zfs.EncryptedErr} {
		*obstacle = errors.New("the cause")
		h.review(h.backups).warns("saved as images: the cause")
		h.wantRestoredAt(h.wantMethod("a2", "image"), "a2")
		*obstacle = nil
		h.review(h.backups).warns("")
		h.wantMethod("a3", "full")
	}
	h.zfs.SendErr = sendstream.ErrUnsupported
	h.wantMethod("a4", "image")
	h.zfs.SendErr = errors.New("I/O error")
	h.write("a", "a5")
	h.run("a").fails("I/O error")

	h = hostWithSegments(t)
	h.zfs.EncryptedErr = errors.New("the cause")
	h.review(h.backups).warns("")
	h.wantMethod("a2", "incremental")
}

func TestAuditRunsMonthly(t *testing.T) {
	h := hostWithSegments(t)
	h.now = h.now.Add(29 * day)
	h.wantMethod("a2", "incremental")
	h.now = h.now.Add(day)
	h.repo.During("diff", func(context.Context) error { return errors.New("no answer") })
	h.run("a").fails("no answer")
	h.wantMethod("", "audit")
	h.now = h.now.Add(31 * day)
	h.wantMethod("", "audit")
	h.wantMethod("a4", "incremental")
	h.wantStatus("", "", "")
	h.wantSuspects()
}

func TestAuditFindsAnOmittedChange(t *testing.T) {
	h := hostWithSegments(t, "backups", "last=1,monthly=9")
	trusted := h.wantMethod("a2", "incremental")
	h.now = h.now.Add(31 * day)
	h.wantMethod("a3", "audit")
	unaudited := h.wantMethod("a4", "incremental")
	h.now = h.now.Add(28 * day)
	h.dropBookmark()
	h.wantMethod("a5", "full")
	h.zfs.OmitsChanges = true
	wrong := h.wantMethod("a6", "incremental")
	h.zfs.OmitsChanges = false

	h.now = h.now.Add(31 * day)
	h.wantRestoredAt(h.wantMethod("", "audit"), "a6")
	h.wantStatus("", "", "changes of shop/a that ZFS had not reported")
	h.restart()
	h.now = h.now.Add(6 * day)
	h.wantMethod("a7", "audit")
	h.list().warns("not reported")
	h.wantStatus("", "", "not reported")

	h.now = h.now.Add(day)
	h.wantMethod("a8", "incremental")
	wantEqual(t, "the backups after the audits have expired", h.saved("a"), "a2 a4 a5 a8")
	h.wantStatus("", "", "")
	h.wantSuspects(unaudited, wrong)
	wantEqual(t, "the restore is suspect", h.wantRestoredAt(wrong, "a5").warns("is suspect").Backups[0].Suspect, true)
	wantEqual(t, "a warning before the clean audit", strings.Contains(strings.Join(h.wantRestoredAt(trusted, "a2").Warnings, ""), "suspect"), false)
}

func TestIdleReceiptOfTheReleasedVersionKeepsItsSegments(t *testing.T) {
	h := hostWithSegments(t)
	b := h.wantMethod("a2", "incremental")
	b.Serial, b.Additions = b.Serial+1, catalog.Additions{}
	rig.Must(t, h.backups.targets[0].Save(t.Context(), catalog.Receipt{Backups: []catalog.Backup{b.Backup}}))
	h.wantRestoredAt(b, "a2")
	h.wantMethod("a3", "incremental")
}

// A later write decides between the volumes of a claim.
func TestAuditOfAnIdleDiskIsNoWrite(t *testing.T) {
	h := hostWithSegments(t)
	written := h.wantMethod("a2", "incremental").Content()
	for _, method := range []string{"audit", "idle", "audit"} {
		if method == "audit" {
			h.now = h.now.Add(31 * day)
		}
		wantEqual(t, "the content", h.wantMethod("", method).Content(), written)
	}
	h.now = h.now.Add(31 * day)
	wantEqual(t, "a write has changed the content", h.wantMethod("a3", "audit").Content() != written, true)
}
