package zfs

import (
	"fmt"
	"maps"
	"math/rand"
	"strings"
	"testing"
)

// randomHistory returns the history of three datasets, and the last receive of each under its final name.
func randomHistory(seed int64) (string, map[string]int64) {
	var text strings.Builder
	random, parent, names, last := rand.New(rand.NewSource(seed)), "tank/my csi", []string{"a", "a1", "b"}, map[int]int64{}
	for group := range int64(30) {
		fmt.Fprintf(&text, "2027-01-02.06:37:45 [txg:%d] ", group)
		switch i := random.Intn(len(names)); random.Intn(5) {
		case 0:
			fmt.Fprintf(&text, "clone swap %s/%s/%%recv (224) parent=%[2]s\n", parent, names[i])
			last[i] = group
		case 1:
			fmt.Fprintf(&text, "rename %[1]s/%[2]s (7) -> %[1]s/%[2]sx\n", parent, names[i])
			names[i] += "x"
		case 2:
			fmt.Fprintf(&text, "rename %[1]s (5) -> %[1]sx\n", parent)
			parent += "x"
		case 3:
			fmt.Fprintf(&text, "clone swap %s/%s/%%rollback (9) parent=%[2]s\n", parent, names[i])
		default:
			fmt.Fprintf(&text, "rename %s/%s@s (8) -> @t\n", parent, names[i])
		}
	}
	want := map[string]int64{}
	for i, group := range last {
		want[strings.TrimPrefix(parent, "tank")+"/"+names[i]] = group
	}
	return text.String() + "2027-01-02.06:37:46 [txg:30] snapshot tank/a@s (12)  \n", want
}

func FuzzReceives(f *testing.F) {
	for seed := range int64(50) {
		f.Add(seed, "zfs set a:b=c")
	}
	f.Fuzz(func(t *testing.T, seed int64, noise string) {
		history, want := randomHistory(seed)
		if got, err := parseReceives(strings.NewReader(history)); err != nil || !maps.Equal(got.Last, want) || got.Since != 30 || got.Until != 30 {
			t.Errorf("got %v and %v, want %v from\n%s", got, err, want, history)
		}
		if _, err := parseReceives(strings.NewReader(noise + history)); err != nil {
			t.Error(err)
		}
	})
}

func TestReceiveOutlastsANewPoolNameAndAPromotion(t *testing.T) {
	got, err := parseReceives(strings.NewReader(`2027-01-02.06:37:45 [txg:104] clone swap tank/csi/a/%recv (224) parent=a
2027-01-02.06:37:46 [txg:120] promote new/csi/b (230)
`))
	if err != nil || got.LastOf("new/csi/a") != 104 || got.LastOf("new/csi/b") != 104 || got.LastOf("new/csi/c") != 0 {
		t.Errorf("got %+v, %v", got, err)
	}
}
