package kubectl

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestFilterShowsAPromptAtOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var shown strings.Builder
		f := errorFilter{rest: &shown}
		for part := range slices.Chunk([]byte("no error: a\nerror: b\nEnter the code: "), rapid.IntRange(1, 40).Draw(t, "size")) {
			f.Write(part)
		}
		if shown.String() != "no error: a\nEnter the code: " || f.kept != "error: b\n" {
			t.Fatalf("shown %q, kept %q", &shown, f.kept)
		}
	})
}
