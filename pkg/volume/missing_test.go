package volume

import (
	"fmt"
	"testing"
)

func TestMissingIsBounded(t *testing.T) {
	for count, want := range map[int]string{0: "", 3: "0, 1, 2", 100: "0, 1, 2 and 97 more", 5000: "0, 1, 2 and over 97 more"} {
		var m Missing
		for i := range count {
			m.Add(fmt.Sprint(i))
		}
		if got := (Missing{}).Join(m).String(); got != want {
			t.Errorf("%d files: got %q, want %q", count, got, want)
		}
	}
}
