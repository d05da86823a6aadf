package restic

import (
	"strings"
	"testing"
)

func TestNoReadRunsWithoutAComparison(t *testing.T) {
	for _, verb := range []string{"dump", "restore", "ls", "diff", "snapshots"} {
		fails(t, errOf(New(Config{}).attempt(t.Context(), command{args: []string{verb}})), "nothing compares")
	}
}

func TestEachLine(t *testing.T) {
	var lengths []int
	consume := eachLine(func(line string) error {
		lengths = append(lengths, len(line))
		return nil
	})
	fails(t, consume(strings.NewReader(strings.Repeat("a", 3*maxLineBytes)+"\nb\nc")), "ends within a line")
	equal(t, lengths, []int{maxLineBytes, 2})
}
