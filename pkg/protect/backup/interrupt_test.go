package backup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// maxSteps ends the loop if -run skips the last step.
const maxSteps = 200

// atEachStep lets a command fail at each call of ZFS, and before and after each effect of restic. In a second round,
// it kills the daemon there. check gets the command's answer on a healthy host.
func atEachStep(t *testing.T, prepare func(*host), command func(*host) answer, check func(*host, answer)) {
	for _, mode := range []string{"fail", "kill"} {
		for step, isLast := 1, false; !isLast && !t.Failed() && step <= maxSteps; step++ {
			t.Run(fmt.Sprint(mode, step), func(t *testing.T) {
				h := newHost(t)
				prepare(h)
				before := h.Pool.Calls()
				if h.Pool.FailNth(step, rig.ErrKilled); mode == "kill" {
					h.Pool.CutAfter(step, rig.ErrKilled)
				}
				a := command(h)
				wantEqual(t, "maxSteps is enough", h.Pool.Calls()-before < maxSteps, true)
				if isLast = h.Pool.Calls()-before < step; isLast {
					a.ok()
				}
				if h.Pool.Heal(); mode == "kill" {
					h.restart()
				}
				check(h, a)
			})
		}
	}
}

func (h *host) wantSavedLike(pattern string) {
	h.T.Helper()
	if got := h.saved(); !regexp.MustCompile("^(" + pattern + ")$").MatchString(got) {
		h.T.Fatalf("the backups are %q, want %q", got, pattern)
	}
}

// The run includes a retention that rewrites a shared receipt.
func TestInterruptedRun(t *testing.T) {
	atEachStep(t, func(h *host) {
		h.create("a", nfs, "backups", "daily=1")
		h.create("b", iscsi, "backups", "daily=1")
		h.create("c", nfs, "backups", "daily=9")
		h.step(0)
		h.write("a", "a2")
		h.write("b", "b2")
		h.now = h.now.Add(day)
	}, func(h *host) answer { return h.run() }, func(h *host, a answer) {
		h.wantSavedLike("(a1|a1 a2|a2) (b1|b1 b2|b2) c1( c1)?")
		for name, want := range map[string]string{"a": "a2", "b": "b2", "c": "c1 c1"} {
			isReported := len(a.Failures) == 0 || slices.ContainsFunc(a.Backups, func(r Row) bool { return r.Name == name })
			if (isReported || h.volume(name).LastBackup().Equal(h.now)) && !strings.HasSuffix(h.saved(name), want) {
				h.T.Fatalf("%s counts as backed up, but has only %s", name, h.saved(name))
			}
		}
		h.step(day)
		h.wantSavedLike("a2 b2 c1 c1( c1)?")
		h.wantStatus("", "", "")
		h.wantTidy()
	})
}

func TestInterruptedForget(t *testing.T) {
	forget := func(h *host) answer { return h.forget(h.backups, ForgetRequest{Scope: named("shop/a")}) }
	atEachStep(t, func(h *host) {
		h.create("a", nfs)
		h.create("b", nfs)
		h.run().ok()
		h.write("a", "a2")
		h.run().ok()
	}, forget, func(h *host, a answer) {
		wantEqual(h.T, "the other backups", h.saved("b"), "b1 b1")
		h.wantSavedLike("(a1 )?(a2 )?b1 b1")
		h.list().warns("")
		if h.saved("a") != "" {
			a.fails("killed")
			forget(h).ok()
		}
		h.wantSaved("b1 b1")
		h.wantTidy()
		h.run("b").ok() // its retention removes the remaining receipts
		wantEqual(h.T, "receipts", len(h.repo.Tagged(catalog.ReceiptTag)), 3)
	})
}

func TestInterruptedVerification(t *testing.T) {
	atEachStep(t, func(h *host) {
		h.create("a", nfs, "backups", "last=9,daily=1")
		h.run().ok()
		h.write("a", "a2")
		h.run().ok()
		h.repo.Rotten["a2"] = true
	}, func(h *host) answer {
		if len(h.verify().Failures) == 0 {
			h.T.Fatal("the damage was not reported")
		}
		return h.answer(Result{}, nil)
	}, func(h *host, _ answer) {
		if h.repo.Calls["repair"] > 0 && h.repo.Lost["a2"] {
			h.list().warns("tarn backup verify")
		}
		h.step(day)
		h.step(tick)
		h.wantRestored(h.restore(beside("a")), "a2")
		h.verify().ok()
		h.wantSavedLike("a1( a2)+")
	})
}

func TestInterruptedRestore(t *testing.T) {
	restoreAll := func(h *host) answer { return h.restore(RestoreRequest{}) }
	atEachStep(t, func(h *host) {
		h.create("a", nfs)
		h.create("b", iscsi)
		h.step(0)
		h.DeleteAll("a", "b")
	}, restoreAll, func(h *host, a answer) {
		if len(a.Backups) < 2 {
			a.fails("killed")
		}
		h.step(firstPause) // this backs up the finished volumes
		h.wantRestored(restoreAll(h).ok(), "a1 b1")
		h.WantDatasets("a", "b")
		h.wantUsable("a")
		h.wantUsable("b")
	})
}
