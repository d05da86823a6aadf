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
	q.results = &resultsFile{path: filepath.Join(q.tree, resultsPath)}
	for _, target := range targets {
		q.pieces = append(q.pieces, goTests(target, target, "TestA/One"))
	}
	must(t, os.CopyFS(q.tree, os.DirFS("testdata")))
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	for _, command := range []string{"init", "config user.name a", "config user.email a@example.com"} {
		_, err := git(q.tree, strings.Fields(command)...)
		must(t, err)
	}
	write(t, filepath.Join(q.tree, "hack/qualify/main.go"), "package main")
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

func firstStanding(t *testing.T, q qualifier) standing {
	t.Helper()
	all, err := q.standings()
	must(t, err)
	return all[0]
}

func wantResult(t *testing.T, q qualifier, state, reason string) {
	t.Helper()
	if r := firstStanding(t, q).last; r.State != state || !strings.Contains(r.Reason, reason) {
		t.Errorf("got %+v, want %s with %q", r, state, reason)
	}
}

// wantRuns runs the pieces that are not done, and compares their names.
func wantRuns(t *testing.T, q qualifier, after, want string) {
	t.Helper()
	write(t, filepath.Join(q.dir, "runs"), "")
	must(t, q.qualify(t.Context(), nil))
	if got := note(t, q, "runs"); got != want {
		t.Errorf("after %s, ran %q, want %q", after, got, want)
	}
}

// wantOutput checks what a qualifier has printed, regardless of the widths of columns.
func wantOutput(t *testing.T, q qualifier, texts ...string) {
	t.Helper()
	out := q.out.Writer().(*strings.Builder).String()
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			t.Errorf("the output lacks %q:\n%s", text, out)
		}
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
	wantOutput(t, q, "also - not run", "fails - FAILED", "passed 2 of 3")
}

func TestResultLastsUntilAnInputChanges(t *testing.T) {
	q := fake(t, "passes", "also")
	q.pieces = []piece{q.pieces[0].in("test/a"), q.pieces[1].in("test/b").on("trixie")}
	commit(t, &q, "docs/a.md", "")
	commit(t, &q, "test/a/a_test.go", `package a; const page = "a.md"`)
	edit := func(name, text string) func() { return func() { commit(t, &q, name, text) } }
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
		{"the definition of the images", edit("hack/vm/packages", "new"), "passes also"},
		{"the schedule of the pieces", edit("hack/qualify/jobs.go", "package main"), ""},
		{"a piece's arguments", func() { q.pieces[0].target = []string{"passes", "TARN_MOVES=2"} }, "passes"},
		{"the loss of the cache", func() { must(t, os.RemoveAll(q.dir)) }, ""},
	} {
		c.change()
		wantRuns(t, q, c.what, c.runs)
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
