package main

import (
	"context"
	"errors"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fake returns a qualifier for a new repository with testdata/Makefile. Each target is a piece.
func fake(t *testing.T, targets ...string) qualifier {
	q := qualifier{limit: poll.DefaultLimit, jobs: 1, tree: t.TempDir(), dir: filepath.Join(t.TempDir(), "qualify"), out: log.New(new(strings.Builder), "", 0)}
	for _, target := range targets {
		q.pieces = append(q.pieces, goTests(target, 1, target, "TestA/One"))
	}
	must(t, os.CopyFS(q.tree, os.DirFS("testdata")))
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	for _, command := range []string{"init", "config user.name a", "config user.email a@example.com"} {
		_, err := git(q.tree, strings.Fields(command)...)
		must(t, err)
	}
	commit(t, &q, "README.md", "")
	return q
}

func write(t *testing.T, path, text string) {
	must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)))
}

func commit(t *testing.T, q *qualifier, name, text string) {
	write(t, filepath.Join(q.tree, name), text)
	_, addErr := git(q.tree, "add", ".")
	_, err := git(q.tree, "commit", "-m", name)
	must(t, errors.Join(addErr, err, q.readTree()))
}

// note returns the words of a file that the Makefile has written.
func note(t *testing.T, q qualifier, name string) string {
	text, err := os.ReadFile(filepath.Join(q.dir, name))
	if !errors.Is(err, os.ErrNotExist) {
		must(t, err)
	}
	return strings.Join(strings.Fields(string(text)), " ")
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func wantResult(t *testing.T, q qualifier, state, reason string) {
	t.Helper()
	if r, err := q.load(q.pieces[0]); err != nil || r.State != state || !strings.Contains(r.Reason, reason) {
		t.Errorf("got %+v and %v, want %s with %q", r, err, state, reason)
	}
}

func wantNoGuest(t *testing.T, q qualifier) {
	t.Helper()
	pid, temp, hasRun := strings.Cut(note(t, q, "guest"), " ")
	if command, _ := os.ReadFile("/proc/" + pid + "/cmdline"); !hasRun || len(command) > 0 {
		t.Errorf("the guest %q runs %q", pid, command)
	}
	if _, err := os.Stat(temp); err == nil {
		t.Errorf("%s remains", temp)
	}
}

func TestResumesWithFailuresLast(t *testing.T) {
	q := fake(t, "fails", "passes", "also")
	wantError(t, q.qualify(t.Context(), []string{"fails", "passes"}), "failed: fails")
	wantError(t, q.qualify(t.Context(), nil), "failed: fails")
	must(t, q.qualify(t.Context(), []string{"passes"}))
	if got, want := note(t, q, "runs"), "fails passes also fails passes"; got != want {
		t.Errorf("ran %q, want %q", got, want)
	}
	for _, want := range []string{"also    not run", "fails   FAILED", "passed 2 of 3"} {
		if out := q.out.Writer().(*strings.Builder).String(); !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestTableShowsTheTimeLeft(t *testing.T) {
	q := fake(t, "passes", "long", "short", "new")
	q.pieces[1].minutes, q.pieces[2].minutes, q.pieces[3].minutes = 50, 15, unmeasured
	must(t, q.qualify(t.Context(), []string{"passes"}))
	q.pieces = q.pieces[:1]
	must(t, q.table())
	out := q.out.Writer().(*strings.Builder).String()
	if want := "The rest is planned for 1h05m with one job, not counting 1 without a measured duration."; !strings.Contains(out, want) || strings.Count(out, "The rest") != 1 {
		t.Errorf("want %q only in the first table:\n%s", want, out)
	}
}

func TestResultLastsUntilAnInputChanges(t *testing.T) {
	q := fake(t, "passes", "also")
	q.pieces = []piece{q.pieces[0].in("test/a"), q.pieces[1].in("test/b").on("trixie")}
	commit(t, &q, "docs/a.md", "")
	commit(t, &q, "test/a/a_test.go", `package a; const page = "a.md"`)
	edit := func(name, text string) func() { return func() { commit(t, &q, name, text) } }
	image := filepath.Join(q.dir, "../vm-trixie-0123/root.ext4")
	root := filepath.Join(filepath.Dir(image), "systemd-0123.ext4")
	for _, c := range []struct {
		what   string
		change func()
		runs   string
	}{
		{"the first commit", edit("test/b/b_test.go", "package b"), "passes also"},
		{"a design page", edit("docs/development/a.md", "new"), ""},
		{"a scenario", edit("test/b/b_test.go", "package b // new"), "also"},
		{"a page that a test runs", edit("docs/a.md", "new"), "passes"},
		{"the product", edit("cmd/tarn/main.go", "package main"), "passes also"},
		{"a unit test", edit("cmd/tarn/main_test.go", "package main"), ""},
		{"the chart", edit("deploy/helm/tarn/values.yaml", "new"), "passes also"},
		{"a new image", func() { write(t, image, "") }, "also"},
		{"a new root with systemd", func() { write(t, root, "") }, ""},
		{"a rebuilt image", func() { must(t, os.Chtimes(image, time.Time{}, time.Unix(1, 0))) }, "also"},
		{"a rebuilt root with systemd", func() { write(t, root, "new") }, "also"},
		{"a piece's arguments", func() { q.pieces[0].target = []string{"passes", "TARN_MOVES=2"} }, "passes"},
		{"a piece's duration", func() { q.pieces[0].minutes++ }, ""},
		{"a move of the cache", func() {
			moved := filepath.Join(t.TempDir(), "cache")
			must(t, os.Rename(filepath.Dir(q.dir), moved))
			q.dir = filepath.Join(moved, filepath.Base(q.dir))
		}, ""},
	} {
		c.change()
		write(t, filepath.Join(q.dir, "runs"), "")
		must(t, q.qualify(t.Context(), nil))
		if got := note(t, q, "runs"); got != c.runs {
			t.Errorf("after %s, ran %q, want %q", c.what, got, c.runs)
		}
	}
}

func TestStoresNoFalsePass(t *testing.T) {
	for _, c := range []struct{ target, err, state, reason string }{
		{"fails", "failed", failed, "exit status"},
		{"empty", "failed", failed, "lacks"},
		{"edits", "has changes", notRun, ""},
		{"commits", "another commit", notRun, ""},
	} {
		t.Run(c.target, func(t *testing.T) {
			q := fake(t, c.target)
			wantError(t, q.qualify(t.Context(), nil), c.err)
			wantResult(t, q, c.state, c.reason)
		})
	}
}

func TestAnUnfinishedRunDiscardsTheEarlierPass(t *testing.T) {
	q := fake(t, "held-a")
	release(t, q, "held-a")
	must(t, q.qualify(t.Context(), nil))
	must(t, errors.Join(os.Remove(filepath.Join(q.dir, "held-a.released")), os.Remove(filepath.Join(q.dir, "held-a.tree"))))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- q.qualify(ctx, []string{"held-a"}) }()
	awaitStart(t, q, "held-a")
	cancel()
	wantError(t, <-done, "canceled")
	wantResult(t, q, notRun, "")
}

func TestAPassDoesNotCountForAnImageBuiltMeanwhile(t *testing.T) {
	q := fake(t, "rebuilds")
	wantError(t, q.qualify(t.Context(), nil), "outdated")
	wantResult(t, q, outdated, "")
}

func TestRefusesToRun(t *testing.T) {
	q := fake(t, "passes")
	wantError(t, q.qualify(t.Context(), []string{"passes", "typo"}), "unknown")
	lock, err := q.lock()
	must(t, err)
	wantError(t, q.qualify(t.Context(), nil), "another run")
	must(t, errors.Join(lock.Close(), os.WriteFile(filepath.Join(q.tree, "new.go"), nil, 0o600)))
	wantError(t, q.qualify(t.Context(), nil), "has changes")
	if runs := note(t, q, "runs"); runs != "" {
		t.Errorf("ran %q", runs)
	}
}

func TestIgnoresTheCallersSettings(t *testing.T) {
	t.Setenv("TARN_CACHES", "on")
	t.Setenv("GOFLAGS", "-short")
	t.Setenv("TARN_REQUIRE_KVM", "1") // the one exception
	t.Setenv("MAKEFLAGS", "-- SCENARIOS=One")
	for name := range strings.FieldsSeq("TARN_IMAGE GOEXPERIMENT GOAMD64 GOWORK PACKAGE SCENARIOS DISKS HOSTS VM_FLAGS VERSION RELEASE_FLAGS") {
		t.Setenv(name, "from-the-caller")
	}
	q := fake(t, "settings")
	q.pieces[0] = q.pieces[0].on("trixie")
	must(t, q.qualify(t.Context(), nil))
}

func TestLimitFailsAPiece(t *testing.T) {
	q := fake(t, "hangs")
	q.limit = 100 * time.Millisecond
	wantError(t, q.qualify(t.Context(), nil), "failed")
	wantResult(t, q, failed, "has not ended")
}

func TestInterruptionEndsTheGuestsAndStoresNothing(t *testing.T) {
	q := fake(t, "hangs")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- q.qualify(ctx, nil) }()
	poll.Until(t, "the guest", func() bool { return note(t, q, "guest") != "" })
	cancel()
	wantError(t, <-done, "canceled")
	wantResult(t, q, notRun, "")
	wantNoGuest(t, q)
}

func TestStartStopsAtTheFirstTestAndStoresNothing(t *testing.T) {
	q := fake(t, "hangs", "empty")
	q.startOnly = true
	wantError(t, q.qualify(t.Context(), nil), "failed: empty")
	wantResult(t, q, notRun, "")
	wantNoGuest(t, q)
}
