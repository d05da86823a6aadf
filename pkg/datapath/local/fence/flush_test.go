package fence

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFlushRepeatsUntilNoPageIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		refusedPasses, wantPasses uint64
		failure                   error
		want                      bool
	}{
		"enough space":   {wantPasses: 1},
		"pending writes": {refusedPasses: 2, wantPasses: 3},
		"full":           {refusedPasses: 100, wantPasses: maxFlushes, want: true},
		"broken":         {refusedPasses: 100, wantPasses: 1, failure: unix.EIO},
	} {
		var passes uint64
		got, err := isAlwaysRefused(func() error { passes++; return c.failure }, func() (uint64, error) { return min(passes, c.refusedPasses), nil })
		if got != c.want || passes != c.wantPasses || !errors.Is(err, c.failure) {
			t.Errorf("%s: got %t after %d passes: %v", name, got, passes, err)
		}
	}
}
