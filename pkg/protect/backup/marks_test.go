package backup

import (
	"errors"
	"testing"
	"time"
)

func (h *host) wantMark(want time.Time) {
	h.T.Helper()
	wantEqual(h.T, "the time of the last backup", h.volume("a").LastBackup().UTC(), want)
}

func TestCommandsClearTheMarkOfALostBackup(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	first := h.run().ok().Backups[0].Time
	h.write("a", "a2")
	h.run().ok()
	h.repo.Rotten["a2"] = true
	h.verify().fails("lost data")
	h.wantMark(first)
	h.forget(h.backups, ForgetRequest{Scope: named("a")}).ok()
	h.wantMark(time.Time{})
}

func TestListNoticesARemovalByAnotherMachine(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.step(time.Minute)
	h.forget(h.machine(), ForgetRequest{Scope: named("a")}).ok()
	h.repo.Fail("read", errors.New("no further backup"))
	h.step(time.Minute)
	h.list()
	h.step(time.Second)
	h.wantMark(time.Time{})
}
