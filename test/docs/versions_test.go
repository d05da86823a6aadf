package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// shortHash matches the form of an abbreviated commit.
	shortHash  = regexp.MustCompile(`\b[0-9a-f]{7}\b`)
	versionRow = regexp.MustCompile(`(?m)^\| (\d+\.\d+\.\d+) \| [0-9a-f]{7} \|$`)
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

func TestEveryVersionHasACommitAndAtMostFiveHighlights(t *testing.T) {
	text := read(t, "CHANGELOG.md")
	known := []string{"Unreleased"}
	for _, row := range versionRow.FindAllStringSubmatch(text, -1) {
		known = append(known, row[1])
	}
	var versions []string
	for _, section := range strings.Split(text, "\n## ")[1:] {
		version, rest, _ := strings.Cut(section, "\n")
		if version == "Versions" {
			continue
		}
		versions = append(versions, version)
		start, _, _ := strings.Cut(rest, "\n### ")
		if n := strings.Count(start, "\n- "); n < 1 || n > 5 {
			t.Errorf("%s starts with %d highlights, want 1 to 5", version, n)
		}
	}
	if !slices.Equal(versions, known) {
		t.Errorf("the changelog has the sections %q, and its table needs %q", versions, known)
	}
}
