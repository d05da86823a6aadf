package main

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// background starts a run with two jobs. Each piece whose name starts with "held-" runs until release is called for it.
func background(ctx context.Context, q qualifier) <-chan error {
	q.jobs = 2
	done := make(chan error, 1)
	go func() { done <- q.qualify(ctx, nil) }()
	return done
}

func awaitStart(t *testing.T, q qualifier, name string) {
	t.Helper()
	poll.Until(t, "the start of "+name, func() bool { return note(t, q, name+".tree") != "" })
}

func release(t *testing.T, q qualifier, name string) {
	write(t, filepath.Join(q.dir, name+".released"), "")
}

func TestTwoPiecesRunAtOnceAndShareNothing(t *testing.T) {
	q := fake(t, "held-a", "fails", "held-b")
	done := background(t.Context(), q)
	awaitStart(t, q, "held-a")
	awaitStart(t, q, "held-b")
	for _, suffix := range []string{".tree", ".state"} {
		if dir := note(t, q, "held-a"+suffix); dir == note(t, q, "held-b"+suffix) {
			t.Errorf("both pieces have %q in %s", dir, suffix)
		}
	}
	release(t, q, "held-a")
	release(t, q, "held-b")
	if err := <-done; err == nil || err.Error() != "failed: fails" {
		t.Errorf("got %v, want only one failure", err)
	}
	wantResult(t, q, passed, "") // the end of "fails" has spared its processes
}

func TestAPieceThatRunsAloneHasNoNeighbour(t *testing.T) {
	q := fake(t, "slow-a", "slow-b", "slow-c")
	q.pieces[1] = q.pieces[1].alone()
	must(t, <-background(t.Context(), q))
	if got, want := note(t, q, "runs"), "start slow-a start slow-b start slow-c"; got != want {
		t.Errorf("ran %q, want %q", got, want)
	}
}

// measured stores passes of an older version, which give the pieces their durations.
func measured(t *testing.T, q qualifier, seconds map[string]int) {
	for name, took := range seconds {
		must(t, q.results.add(name, result{State: passed, Version: "0.9.0", Seconds: took}))
	}
}

func TestOnlyPiecesThatFitStart(t *testing.T) {
	q := fake(t, "slow-long", "slow-new", "passes")
	q.pieces[0].tools = []string{"broken-tool"}
	measured(t, q, map[string]int{"slow-long": 40 * 60, "passes": 20 * 60})
	q.deadline = time.Now().Add(30 * time.Minute)
	wantError(t, q.qualify(t.Context(), nil), "for lack of time: slow-long slow-new")
	if runs := note(t, q, "runs"); runs != "passes" {
		t.Errorf("ran %q", runs)
	}
	q.pieces, q.deadline = q.pieces[1:], time.Now().Add(2*unmeasuredDuration)
	wantRuns(t, q, "a longer time", "start slow-new")
}

func TestAPieceMustStillFitWhenAJobIsFree(t *testing.T) {
	q := fake(t, "held-a", "passes")
	const spare = 5 * time.Second
	measured(t, q, map[string]int{"held-a": 1, "passes": 60 * 60})
	q.deadline = time.Now().Add(time.Hour + spare)
	done := make(chan error, 1)
	go func() { done <- q.qualify(t.Context(), nil) }()
	awaitStart(t, q, "held-a")
	poll.Until(t, "the end of the spare time", func() bool { return time.Until(q.deadline) < time.Hour })
	release(t, q, "held-a")
	wantError(t, <-done, "for lack of time: passes")
}

func TestEachRunClonesItsOwnCommit(t *testing.T) {
	q := fake(t, "passes", "also")
	must(t, <-background(t.Context(), q))
	commit(t, &q, "cmd/tarn/main.go", "package main")
	must(t, <-background(t.Context(), q))
	if head, err := git(filepath.Join(q.dir, "job-2"), "rev-parse", "HEAD"); head != q.commit {
		t.Errorf("the clone is at %q, want %s (%v)", head, q.commit, err)
	}
}

func TestInterruptionEndsAllJobs(t *testing.T) {
	q := fake(t, "held-a", "held-b", "passes")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := background(ctx, q)
	awaitStart(t, q, "held-a")
	awaitStart(t, q, "held-b")
	cancel()
	wantError(t, <-done, "canceled")
	if pids, err := marked(q.mark()); len(pids) > 0 || err != nil || note(t, q, "runs") != "" {
		t.Errorf("the processes %v remain, and %q has run (%v)", pids, note(t, q, "runs"), err)
	}
}

func TestBuildsAllToolsOnceAndFirst(t *testing.T) {
	q := fake(t, "passes", "also")
	q.pieces[1] = q.pieces[1].on("trixie bookworm")
	q.pieces[1].tools = []string{"vm-images", "broken-tool"}
	wantError(t, q.qualify(t.Context(), nil), "tools.log")
	if images, runs := note(t, q, "images"), note(t, q, "runs"); images != "bookworm trixie" || runs != "" {
		t.Errorf("built %q and ran %q", images, runs)
	}
}

func TestEditsDuringARunDoNotReachItsPieces(t *testing.T) {
	q := fake(t, "held-a", "passes")
	q.pieces[1] = q.pieces[1].alone()
	done := background(t.Context(), q)
	awaitStart(t, q, "held-a")
	write(t, filepath.Join(q.tree, "Makefile"), "")
	release(t, q, "held-a")
	must(t, <-done)
}

func TestStartUsesUncommittedChangesAndKeepsTheLogs(t *testing.T) {
	q := fake(t, "new-a", "new-b")
	q.startOnly = true
	write(t, filepath.Join(q.tree, "Makefile"), "vm-images new-a new-b: ; @echo '=== RUN   TestA/One'")
	write(t, filepath.Join(q.dir, "logs/new-a.logs/etcd"), "broken")
	must(t, <-background(t.Context(), q))
	if note(t, q, "logs/new-a.logs/etcd") == "" {
		t.Error("the log of an earlier failure is gone")
	}
}

func TestARunInACloneDoesNotDeleteIt(t *testing.T) {
	q := fake(t, "passes")
	must(t, q.qualify(t.Context(), nil))
	clone, worktree := filepath.Join(q.dir, "job-1"), t.TempDir()
	_, err := git(clone, "worktree", "add", "--detach", worktree)
	must(t, err)
	for _, q.tree = range []string{clone, worktree} {
		wantError(t, q.qualify(t.Context(), []string{"passes"}), "another clone")
		must(t, q.checkTree())
	}
}

func TestARepeatedNameRunsOnce(t *testing.T) {
	q := fake(t, "passes")
	must(t, q.qualify(t.Context(), []string{"passes", "passes"}))
	if runs := note(t, q, "runs"); runs != "passes" {
		t.Errorf("ran %q", runs)
	}
}

func TestNoPieceStartsInAChangedClone(t *testing.T) {
	q := fake(t, "edits", "passes")
	wantError(t, q.qualify(t.Context(), nil), "has changes")
	if runs := note(t, q, "runs"); runs != "edits" {
		t.Errorf("ran %q", runs)
	}
}

func TestInterruptionBetweenPiecesIsAnError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	wantError(t, recordAll(ctx, make([]job, 1), make([]standing, 1)), "canceled")
}

func TestKeepsTheLogsOfAFailedCluster(t *testing.T) {
	q := fake(t, "cluster", "fails")
	commit(t, &q, ".gitignore", "build")
	for range 2 {
		wantError(t, q.qualify(t.Context(), nil), "failed: cluster fails")
		if own, other := note(t, q, "logs/cluster.logs/etcd"), note(t, q, "logs/fails.logs/etcd"); own != "broken" || other != "" {
			t.Errorf("the cluster has the log %q, and the next piece %q", own, other)
		}
	}
}

func TestRemovesTheGuestsAndDisksOfAKilledRun(t *testing.T) {
	q := fake(t, "passes")
	disk := filepath.Join(q.tempDir(), "2/disk")
	write(t, disk, "")
	write(t, filepath.Join(q.dir, "guest"), "")
	guest := exec.CommandContext(t.Context(), "bash", "testdata/guest")
	guest.Env = append(q.environment(), "GOTMPDIR="+filepath.Dir(disk))
	must(t, guest.Start())
	t.Cleanup(func() { guest.Wait() })
	poll.Until(t, "the guest", func() bool { return note(t, q, "guest") != "" })
	must(t, q.qualify(t.Context(), nil))
	wantNoGuest(t, q)
}

func TestAnOldPassDoesNotCountForACommitThatTheCheckoutHides(t *testing.T) {
	for _, flag := range []string{"--assume-unchanged", "--skip-worktree"} {
		q := fake(t, "passes")
		commit(t, &q, "cmd/tarn/main.go", "package main")
		must(t, q.qualify(t.Context(), nil))
		commit(t, &q, "cmd/tarn/main.go", "package main // untested")
		_, err := git(q.tree, "update-index", flag, "cmd/tarn/main.go")
		write(t, filepath.Join(q.tree, "cmd/tarn/main.go"), "package main")
		must(t, errors.Join(err, q.readTree()))
		wantError(t, q.qualify(t.Context(), nil), "cmd/tarn/main.go")
	}
}

func TestACommitAtTheStartDoesNotReachTheClones(t *testing.T) {
	q := fake(t)
	later := q
	commit(t, &later, "README.md", "new")
	jobs, err := q.newJobs()
	must(t, err)
	if jobs[0].commit != q.commit {
		t.Errorf("the clone is at %s, want %s", jobs[0].commit, q.commit)
	}
}

func TestGitIgnoresTheRepositoryOfAHook(t *testing.T) {
	q := fake(t, "passes")
	t.Setenv("GIT_DIR", filepath.Join(q.tree, ".git"))
	must(t, unsetRepository())
	must(t, q.qualify(t.Context(), nil))
}
