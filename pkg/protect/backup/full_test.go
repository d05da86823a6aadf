package backup

import (
	"context"
	"errors"
	"testing"
)

var errFull = errors.New("no space left on device")

func TestFullTargetIsPruned(t *testing.T) {
	h := newHost(t)
	h.create("old", nfs)
	h.create("a", nfs)
	h.step(0)
	h.DeleteAll("old")
	h.write("a", "a2")
	h.repo.Fail("read", errFull)
	h.step(day)
	h.wantCalls("prune", 1)
	h.forget(h.backups, ForgetRequest{Scope: named("shop/old")}).ok().warns("")
	h.wantCalls("prune", 2)
}

func TestFullTargetVoidsEarlierNoticesForAllHosts(t *testing.T) {
	h := withFailedUpload(t)
	h.repo.Fail("read", errFull)
	for range 3 {
		h.run("b").fails("no space")
	}
	wantEqual(t, "notices", len(h.repo.Tagged("tarn-unfinished")), 2)
	h.forget(h.machine(), ForgetRequest{Expired: true}).ok().warns("")
	h.wantCalls("prune", 1)
	wantEqual(t, "notices", len(h.repo.Tagged("tarn-unfinished")), 0)
}

func TestTargetWithoutRoomForANoticeIsPruned(t *testing.T) {
	h := withFailedUpload(t)
	h.repo.Hooks["read"] = func(context.Context) error {
		h.repo.During("receipt", func(context.Context) error { return errFull })
		return errFull
	}
	h.step(maxPause)
	h.wantCalls("prune", 1)
}

func TestUploadIsProtectedAgainOnceTheTargetHasRoom(t *testing.T) {
	h := withFailedUpload(t)
	h.repo.Fail("read", errFull)
	h.run("b").fails("no space")
	h.repo.Fail("read", errNetwork)
	h.run("b").fails("network")
	h.forget(h.backups, ForgetRequest{Expired: true}).ok().warns("upload is unfinished")
	h.wantCalls("prune", 0)
}
