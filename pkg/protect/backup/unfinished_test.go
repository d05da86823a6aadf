package backup

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// withFailedUpload returns a host whose weekly prune was due when the first upload of the volume b failed.
func withFailedUpload(t *testing.T) *host {
	h := newHost(t)
	h.create("a", nfs)
	h.step(0)
	h.create("b", iscsi)
	h.repo.Fail("read", errNetwork)
	h.step(day)
	h.wantCalls("check", 1)
	return h
}

func TestNoPruneDiscardsAnUnfinishedUpload(t *testing.T) {
	h := withFailedUpload(t)
	h.wantStatus("network", "", "")
	h.forget(h.machine(), ForgetRequest{Expired: true}).ok().warns(dataset("b"))
	h.restart()
	h.forget(h.backups, ForgetRequest{Expired: true}).ok().warns("upload is unfinished")
	for range 15 {
		h.step(day)
	}
	h.wantStatus("network", "upload is unfinished", "")
	h.wantCalls("prune", 0)

	clear(h.repo.Hooks)
	h.step(day)
	wantEqual(t, "the backups", h.saved("b"), "b1")
	h.wantCalls("prune", 1)
	h.wantStatus("", "", "")
	wantEqual(t, "notices", len(h.repo.Tagged("tarn-unfinished")), 0)
}

func TestRetriesSaveOneNoticeADay(t *testing.T) {
	h := withFailedUpload(t)
	for range 10 {
		h.step(maxPause)
	}
	wantEqual(t, "notices", len(h.repo.Tagged("tarn-unfinished")), 1)
}

func TestUploadThatCannotContinueStopsNoPrune(t *testing.T) {
	h := withFailedUpload(t)
	h.DeleteAll("b")
	h.forget(h.machine(), ForgetRequest{Expired: true}).ok().warns("upload is unfinished")
	h.forget(h.backups, ForgetRequest{Expired: true}).ok().warns("")
	h.wantCalls("prune", 1)

	h = withFailedUpload(t)
	h.now = h.now.Add(7 * day) // the host is lost
	h.forget(h.machine(), ForgetRequest{Expired: true}).ok().warns("")
	h.wantCalls("prune", 1)
}

func TestAnotherHostKeepsAnUnfinishedUpload(t *testing.T) {
	h := withFailedUpload(t)
	for _, s := range h.repo.Stored { // the fake pools all have one GUID
		for i, tag := range s.Tags {
			s.Tags[i] = strings.Replace(tag, " "+h.pool().ImportState().GUID+" ", " another ", 1)
		}
	}
	clear(h.repo.Hooks)
	other := h.replacement()
	other.create("c", nfs)
	other.step(0)
	other.step(6 * day)
	h.wantCalls("check", 2)
	h.wantCalls("prune", 0)
}

func TestForgettingAFinishedUploadFreesItsSpace(t *testing.T) {
	h := withFailedUpload(t)
	clear(h.repo.Hooks)
	h.run().ok()
	h.forget(h.machine(), ForgetRequest{Scope: named("shop/b")}).ok().warns("")
	h.wantCalls("prune", 1)
}

func TestUploadWithoutANoticeStopsTheScheduledPrune(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs, "backups", "yearly=1")
	h.step(0)
	h.create("b", nfs)
	h.repo.During("read", func(context.Context) error {
		h.repo.During("receipt", func(context.Context) error { return errNetwork })
		return errNetwork
	})
	h.step(day)
	h.wantStatus("cannot record an unfinished upload", "", "")
	h.wantCalls("prune", 0)
}

func TestVolumeThatCannotBeReadStopsNoPrune(t *testing.T) {
	h := newHost(t)
	h.create("a", iscsi)
	h.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb == "clone" {
			h.Pool.FailNth(1, rig.ErrKilled)
		}
	})
	h.run().fails("killed")
	h.wantCalls("read", 0)
	h.forget(h.backups, ForgetRequest{Expired: true}).ok().warns("")
	h.wantCalls("prune", 1)
}

func TestFailingVolumeDoesNotDelayTheOthers(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs, "backups", "hourly=9")
	h.step(0)
	h.create("failing", nfs)
	h.repo.Fail("read", errNetwork)
	h.now = h.now.Add(20 * time.Minute)
	for minute := 21; minute < 4*60; minute++ {
		if h.step(time.Minute); minute%60 == 2 {
			wantEqual(t, "backups", len(h.list("a").Backups), minute/60+1)
		}
	}
}
