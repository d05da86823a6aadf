package catalog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestSelectionMatchesWholeNames(t *testing.T) {
	for text, want := range map[string]bool{ // NAMESPACE:NAMES
		":": true, "shop:": true, "shop:db": true, ":x shop/db": true, ":pv": true, ":tank/v": true, ":uuid": true,
		":db": false, ":shop": false, ":shop/": false, "wiki:": false, "wiki:db": false, "wiki:shop/db": false, "shop:d": false,
	} {
		namespace, names, _ := strings.Cut(text, ":")
		if (Selection{Names: strings.Fields(names), Namespace: namespace}).Matches("tank/v", "uuid", volume.Owner{Namespace: "shop", Claim: "db", Volume: "pv"}) != want {
			t.Errorf("%q: want %t", text, want)
		}
	}
}

func TestChooseNeverGuesses(t *testing.T) {
	claim := volume.Owner{Namespace: "shop", Claim: "db"}
	// A negative second stands for a damaged backup.
	series := func(uuid, predecessors string, seconds ...int64) (s Series) {
		for _, n := range seconds {
			s = append(s, Entry{Backup: Backup{UUID: uuid, Owner: claim, Predecessors: strings.Fields(predecessors), Time: time.Unix(max(n, -n), 0)}, Damaged: n < 0})
		}
		return s
	}
	old := series("old", "", 2, 4)
	for name, c := range map[string]struct {
		other Series
		at    int64
		want  string
	}{
		"a recreated claim":          {series("new", "", 6), 9, "several volumes"},
		"before it was recreated":    {series("new", "", 6), 5, "old 4"},
		"at the time of a backup":    {series("new", "", 6), 2, "old 2"},
		"before all backups":         {series("new", "", 6), 1, "no sound backup"},
		"a restored volume":          {series("new", "between old", 6, 7), 9, "new 7"},
		"before it was restored":     {series("new", "old", 6), 5, "old 4"},
		"the original has continued": {series("new", "old", 3), 9, "new 3"},
		"a damaged backup":           {series("new", "old", 6, -7), 9, "new 6"},
		"only damaged backups":       {series("new", "old", -6), 9, "no sound backup"},
		"a damaged rival":            {series("new", "", -6), 9, "several volumes"},
	} {
		contents := Contents{Data: map[string][]string{"sound": {}}, Receipts: map[string]Receipt{}}
		for i, e := range slices.Concat(old, c.other) {
			e.Serial, e.Data = int64(i), map[bool]string{false: "sound", true: "lost"}[e.Damaged]
			contents.Receipts["all"] = Receipt{Backups: append(contents.Receipts["all"].Backups, e.Backup)}
		}
		if first := c.other[0]; slices.Contains(first.Predecessors, "old") {
			choice := record.Choice{Number: 1, Replaces: map[string]uint64{"old": 0}}
			contents.Receipts["choice"] = Receipt{Choices: []Chosen{{Time: first.Time, UUID: "new", Owner: claim, Choice: choice}}}
		}
		v := New(contents).View(Reader{})
		chosen, err := v.Choose(Selection{}, v.All(), time.Unix(c.at, 0))
		choice := chosen.Sound().Newest()
		if got := fmt.Sprintln(choice.UUID, choice.Time.Unix(), err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
