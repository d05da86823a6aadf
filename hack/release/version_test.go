package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/semver"
)

// enterCopy changes to a new repository without tags that has the files of the checkout.
func enterCopy(t *testing.T) {
	t.Helper()
	t.Chdir("../..")
	dir := t.TempDir()
	paths := strings.Split(mustRun(t, "git", "ls-files", "--cached", "--others", "--exclude-standard"), "\n")
	mustRun(t, "cp", append([]string{"--parents", "--no-dereference", "--target-directory", dir}, paths...)...)
	t.Chdir(dir)
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	mustRun(t, "git", "init", "-q", "-b", "main")
	commit(t)
}

func commit(t *testing.T) {
	t.Helper()
	mustRun(t, "git", "add", "--all")
	mustRun(t, "git", "-c", "user.name=Test", "-c", "user.email=test@example.com", "commit", "-q", "-m", "test")
}

func TestEverythingFollowsTheVersionFile(t *testing.T) {
	enterCopy(t)
	if err := setVersion("9.4.0-dev"); err != nil {
		t.Fatal(err)
	}
	commit(t)
	r, dir := newRelease("amd64"), t.TempDir()
	if err := r.build("", []string{"deb", "rpm", "chart"}, dir); err != nil {
		t.Fatal(err)
	}
	for want, command := range map[string][]string{
		"tarn v9.4.0-dev.2":       {filepath.Join(dir, r.binaryName("amd64")), "version"},
		"Version: 9.4.0~dev.2":    {"dpkg-deb", "--field", dir + "/tarn_" + r.version + "_amd64.deb"},
		"tarn-9.4.0~dev.2":        {"rpm", "--query", "--package", dir + "/tarn-" + r.version + ".x86_64.rpm"},
		"appVersion: 9.4.0-dev.2": {"tar", "-xOf", filepath.Join(dir, r.chartName()), "tarn/Chart.yaml"},
	} {
		if got := mustRun(t, command[0], command[1:]...); !strings.Contains(got, want) {
			t.Errorf("%q prints %q, want %q", command, got, want)
		}
	}
}

func TestVersionsSortInTheOrderOfTheirRelease(t *testing.T) {
	earlier := release{time: time.Date(2026, 9, 30, 0, 0, 0, 0, time.UTC), commit: "ffffffffffff"}
	later := release{time: earlier.time.Add(time.Second), commit: "000000000000"}
	order := []string{"0.0.0-20261229000000-ffffffffffff", "0.3.0", earlier.distinct("0.4.0-dev"), later.distinct("0.4.0-dev"), "0.4.0-rc.1", later.distinct("0.4.0")}
	packaged := func(version string) string {
		version, prerelease := (&release{version: version}).packageVersion()
		return strings.TrimSuffix(version+"~"+prerelease, "~")
	}
	for i, b := range order[1:] {
		a := order[i]
		if semver.Compare("v"+a, "v"+b) >= 0 {
			t.Errorf("the semantic version %s is not before %s", a, b)
		}
		mustRun(t, "dpkg", "--compare-versions", packaged(a), "lt", packaged(b))
		if mustRun(t, "rpm", "--eval", fmt.Sprintf("%%{lua:print(rpm.vercmp(%q, %q))}", packaged(a), packaged(b))) != "-1" {
			t.Errorf("rpm does not sort %s before %s", a, b)
		}
	}
}
