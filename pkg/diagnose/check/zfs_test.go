package check

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestReleaseIgnoresTheRevision(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := rapid.SliceOfN(rapid.IntRange(0, 999), 3, 3).Draw(t, "numbers")
		version := fmt.Sprintf("%d.%d.%d%s", v[0], v[1], v[2], rapid.StringMatching(`(-[a-z0-9.+~]+)?`).Draw(t, "revision"))
		if got := release(version); !slices.Equal(got, v) || isOlder(version, v...) || !isOlder(version, v[0], v[1], v[2]+1) {
			t.Fatalf("%s: got %v", version, got)
		}
	})
}

func FuzzRelease(f *testing.F) {
	f.Add("2.2.2-0ubuntu9.4")
	f.Fuzz(func(t *testing.T, version string) {
		if v := release(version); len(v) != 3 && (v != nil || !isOlder(version, 2, 1)) {
			t.Errorf("got %v", v)
		}
	})
}
