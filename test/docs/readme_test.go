package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// numbered matches the words that differ between runs, such as times and IDs.
var numbered = regexp.MustCompile(`\S*\d\S*`)

// The cluster test checks the output in Getting started. The README shows the beginnings of some of its lines.
func TestTheSampleOfTheReadmeIsFromGettingStarted(t *testing.T) {
	shape := func(line string) string {
		return numbered.ReplaceAllString(strings.Join(strings.Fields(line), " "), "N")
	}
	sample := markdown.Parse(read(t, "README.md")).Blocks[0]
	if !sample.IsTranscript() {
		t.Fatal("the first block of the README shows no output")
	}
	tested := strings.Split(read(t, "docs/getting-started.md"), "\n")
	for line := range strings.Lines(sample.Text) {
		if !slices.ContainsFunc(tested, func(whole string) bool { return strings.HasPrefix(shape(whole), shape(line)) }) {
			t.Errorf("no line of Getting started begins like %q", line)
		}
	}
}
