package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const versionFile = "pkg/base/version/VERSION"

func TestAnotherMachineContinuesFromTheCommittedResults(t *testing.T) {
	q := fake(t, "passes", "also")
	must(t, q.qualify(t.Context(), []string{"passes"}))
	commit(t, &q, "docs/a.md", "")
	other := q
	other.tree, other.dir = t.TempDir(), filepath.Join(t.TempDir(), "qualify")
	other.results = &resultsFile{path: filepath.Join(other.tree, resultsPath)}
	must(t, q.cloneTo(other.tree))
	must(t, other.readTree())
	wantRuns(t, other, "a clone", "also")
}

func TestAResultNamesItsCommitAndSystems(t *testing.T) {
	q := fake(t, "passes")
	q.pieces[0] = q.pieces[0].on("trixie bookworm").needing("vm-images k8s-programs")
	commit(t, &q, "test/k8s/go.mod", "require (\n\tk8s.io/kubectl v0.1.0\n\tk8s.io/kubernetes v1.37.2\n)\n")
	must(t, q.qualify(t.Context(), nil))
	want := []string{"Kubernetes 1.37.2", "trixie with Linux 6.12.38-1 and OpenZFS 2.3.2-2", "bookworm with Linux 6.1.27-1 and OpenZFS 2.1.11-1"}
	r := firstStanding(t, q).last
	if r.Commit != q.commit || r.Version != "1.0.0-dev" || !strings.HasPrefix(r.Systems[0], "Go 1.") || !slices.Equal(r.Systems[1:], want) {
		t.Errorf("got %+v", r)
	}
}

func TestAfterTheFreezeOnlyTheCoreMustBeCurrent(t *testing.T) {
	q := fake(t, "passes", "also")
	q.pieces[0] = q.pieces[0].core("a promise")
	wantRuns(t, q, "the first commit", "passes also")
	commit(t, &q, versionFile, "1.0.0\n")
	wantRuns(t, q, "the freeze", "passes also")
	commit(t, &q, "cmd/tarn/main.go", "package main")
	q.pieces = append(q.pieces, goTests("flaky", "flaky", "TestA/One"))
	wantRuns(t, q, "a fix", "flaky passes")
	wantOutput(t, q, "passes core passed current 0", "also - passed earlier 0",
		"Version 1.0.0 has passed 3 of 3 pieces, 2 of them with the current inputs. The core has 1 of 1 current passes.")
	commit(t, &q, versionFile, "1.1.0\n")
	wantRuns(t, q, "the next freeze", "passes also flaky")
}

func TestAPassKeepsTheFailuresOfItsVersion(t *testing.T) {
	q := fake(t, "flaky")
	broken := filepath.Join(q.dir, "broken")
	must(t, q.qualify(t.Context(), nil))
	write(t, broken, "")
	for range 2 {
		wantError(t, q.qualify(t.Context(), []string{"flaky"}), "failed: flaky")
	}
	wantResult(t, q, failed, "exit status 2, in TestA/Two")
	if _, isMeasured := firstStanding(t, q).history.duration(); !isMeasured {
		t.Error("a failure has removed the duration of the last pass")
	}
	must(t, os.Remove(broken))
	wantRuns(t, q, "a failure", "flaky")
	wantOutput(t, q, "flaky - passed current 2")
	if h := firstStanding(t, q).history; len(h) != 3 {
		t.Errorf("want two failures and one pass, got %+v", h)
	}
	commit(t, &q, versionFile, "1.0.0\n")
	wantRuns(t, q, "the freeze", "flaky")
	if h := firstStanding(t, q).history; len(h) != 1 {
		t.Errorf("want only the pass, got %+v", h)
	}
}

func TestTableShowsTheTimeLeft(t *testing.T) {
	q := fake(t, "passes", "long", "short", "new")
	measured(t, q, map[string]int{"passes": 600, "long": 50 * 60, "short": 15 * 60})
	must(t, q.results.add("new", result{State: failed, Version: q.version, Seconds: 600}))
	must(t, q.qualify(t.Context(), []string{"passes"}))
	wantOutput(t, q, "long - not run - 0 50m0s", "Pieces left: 3, for 1h05m with one job, not counting 1 without a measured duration.")
	if text := timeLeft([]standing{firstStanding(t, q)}); text != "" {
		t.Errorf("a finished qualification has %q", text)
	}
}

func TestDamagedResultsAreNotOverwritten(t *testing.T) {
	q := fake(t, "passes")
	write(t, q.results.path, "<<<<<<< HEAD")
	wantError(t, q.qualify(t.Context(), nil), resultsPath)
	wantError(t, q.results.add("passes", result{}), resultsPath)
}
