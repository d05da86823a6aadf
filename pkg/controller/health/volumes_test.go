package health_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestList(t *testing.T) {
	e := rig.New(t)
	for _, name := range []string{"c", "a", "e", "b", "d"} {
		e.MustCreate(rig.Request(name, "nfs"))
	}
	rig.Must(t, e.Pool.Make(rig.Parent+"/foreign"))
	ids := func(limit int, token string) (got string, next string) {
		list, next, err := e.List(t.Context(), limit, token)
		rig.Must(t, err)
		for _, v := range list {
			got += v.ID[len("tank/"):]
		}
		return got, next
	}
	for _, c := range []struct {
		limit             int
		token, want, next string
	}{
		{0, "", "abcde", ""}, {5, "", "abcde", ""}, {9, "", "abcde", ""}, {4, "", "abcd", "tank/d"},
		{2, "", "ab", "tank/b"}, {2, "tank/b", "cd", "tank/d"}, {2, "tank/d", "e", ""}, {0, "tank/b", "cde", ""}, {2, "tank/e", "", ""},
	} {
		if got, next := ids(c.limit, c.token); got != c.want || next != c.next {
			t.Errorf("%d from %q: %q, next %q", c.limit, c.token, got, next)
		}
	}
	// Deleting volumes between pages, including the token's volume, neither repeats nor skips
	// entries.
	rig.Must(t, e.Delete(t.Context(), "tank/b"))
	rig.Must(t, e.Delete(t.Context(), "tank/c"))
	if got, _ := ids(2, "tank/b"); got != "de" {
		t.Errorf("after a deletion: %q", got)
	}
	for _, token := range []string{"x", "other/v", "tank/", "1"} {
		_, _, err := e.List(t.Context(), 0, token)
		rig.WantKind(t, err, fault.Aborted)
	}
	_, _, err := e.List(t.Context(), -1, "")
	rig.WantKind(t, err, fault.Invalid)
}
