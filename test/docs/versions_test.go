package docs

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/version"
)

var (
	// shortHash matches the form of an abbreviated commit.
	shortHash  = regexp.MustCompile(`\b[0-9a-f]{7}\b`)
	versionRow = regexp.MustCompile(`(?m)^\| (\d+\.\d+\.\d+) \| (?:[0-9a-f]{7,8}|v[\d.]+|not tagged yet) \|$`)
	// releaseHeading matches the heading of a released version, with its date.
	releaseHeading = regexp.MustCompile(`^(\d+\.\d+\.\d+) - \d{4}-\d\d-\d\d$`)
)

// Only the changelog's table of versions names commits.
func TestPagesNameVersionsInsteadOfCommits(t *testing.T) {
	for _, d := range pages(t) {
		text := read(t, d.Path)
		if d.Path == "CHANGELOG.md" {
			text = versionRow.ReplaceAllString(text, "")
		}
		for _, hash := range shortHash.FindAllString(text, -1) {
			if strings.ContainsAny(hash, "abcdef") && strings.ContainsAny(hash, "0123456789") {
				t.Errorf("%s names the commit %s: name its version", d.Path, hash)
			}
		}
	}
}

func TestEveryVersionHasADateAndACommit(t *testing.T) {
	text := read(t, "CHANGELOG.md")
	var known []string
	for _, row := range versionRow.FindAllStringSubmatch(text, -1) {
		known = append(known, row[1])
	}
	var versions []string
	for _, section := range strings.Split(text, "\n## ")[1:] {
		heading, _, _ := strings.Cut(section, "\n")
		if heading == "Versions" || heading == "Unreleased" {
			continue
		}
		release := releaseHeading.FindStringSubmatch(heading)
		if release == nil {
			t.Fatalf("the heading %q needs the form 1.2.0 - 2030-01-31", heading)
		}
		versions = append(versions, release[1])
	}
	if !slices.Equal(versions, known) {
		t.Errorf("the changelog has the sections %q, and its table needs %q", versions, known)
	}
}

func TestTheChartAndTheManifestsFollowTheVersion(t *testing.T) {
	current := strings.TrimPrefix(version.Version, "v")
	tag := current
	if strings.HasSuffix(current, "-dev") {
		tag = "dev"
	}
	for _, line := range []string{"version: " + current, "appVersion: " + tag} {
		if !strings.Contains(read(t, "deploy/helm/tarn/Chart.yaml"), "\n"+line+"\n") {
			t.Errorf("Chart.yaml lacks %q: run make set-version", line)
		}
	}
	image, found := regexp.MustCompile(`/tarn(?::|,?\s+newTag: )([\w.-]+)`), 0
	err := fs.WalkDir(os.DirFS(root), "deploy/kubernetes", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".yaml") {
			return err
		}
		for _, m := range image.FindAllStringSubmatch(read(t, name), -1) {
			if found++; m[1] != tag {
				t.Errorf("%s has the tag %s instead of %s: run make set-version", name, m[1], tag)
			}
		}
		return nil
	})
	if err != nil || found == 0 {
		t.Errorf("%d images were found: %v", found, err)
	}
}

func TestTheChangelogFollowsTheVersion(t *testing.T) {
	number, _, isPrerelease := strings.Cut(strings.TrimPrefix(version.Version, "v"), "-")
	text := read(t, "CHANGELOG.md")
	if isPrerelease && strings.Contains(text, "\n## "+number+" - ") {
		t.Errorf("%s is released: run make set-version with the next version", number)
	}
	if !isPrerelease && !strings.HasPrefix(text, "# Changelog\n\n## "+number+" - ") {
		t.Errorf("the changelog does not start with %s", number)
	}
}
