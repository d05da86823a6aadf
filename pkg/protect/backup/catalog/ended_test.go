package catalog

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/retention"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// diary builds a repository in which each backup is named after its volume and its day, such as "a3".
type diary struct {
	Contents
	serial int64
}

var firstDay = time.Date(2020, time.January, 1, 12, 0, 0, 0, time.UTC)

func onDay(n int) time.Time { return firstDay.AddDate(0, 0, n) }

func newDiary() *diary {
	return &diary{Contents: Contents{Data: map[string][]string{}, Receipts: map[string]Receipt{}}}
}

// backUp adds the named backups of the claim shop/data, whose schedule is daily=3.
func (d *diary) backUp(names string, change ...func(*Backup)) *diary {
	for name := range strings.FieldsSeq(names) {
		day, _ := strconv.Atoi(name[1:])
		d.serial++
		b := Backup{UUID: name[:1], Data: name, Time: onDay(day), Serial: d.serial, Owner: volume.Owner{Namespace: "shop", Claim: "data"}}
		b.Parent, b.Policy.Backups = "pool", retention.Rule{Daily: 3}
		for _, apply := range change {
			apply(&b)
		}
		d.Data[name], d.Receipts[name] = b.Tags(), Receipt{Backups: []Backup{b}}
	}
	return d
}

func (d *diary) record(uuid string, choice record.Choice) *diary {
	r, _ := New(d.Contents).Discard(uuid, choice)
	d.Receipts[fmt.Sprint("choice", uuid, choice.Number)] = Receipt{Choices: []Chosen{r}}
	return d
}

func replacing(uuid string, day int) func(*Backup) {
	return func(b *Backup) {
		b.Retired = append(b.Retired, record.Retirement{UUID: uuid, At: onDay(day).Add(time.Hour), Number: 1})
	}
}

func namesOf(list []Entry) string {
	var names []string
	for _, e := range list {
		names = append(names, e.Data)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func TestTheBackupsOfReplacedAndDiscardedVolumesEnd(t *testing.T) {
	old := func() *diary { return newDiary().backUp("a1 a2 a3") }
	discarded := func() *diary { return old().record("a", record.Choice{Number: 2, Discarded: onDay(3)}) }
	named := func(name string) func(*Backup) { return func(b *Backup) { b.Installation = name } }
	damaged := old().backUp("b4 b5", replacing("a", 3))
	delete(damaged.Data, "a3")
	for name, c := range map[string]struct {
		*diary
		expired string
	}{
		"one series":                  {old().backUp("b4", replacing("a", 3)), "a1"},
		"the last backup stays":       {old().backUp("b4 b5 b6", replacing("a", 3)), "a1 a2"},
		"and then ends":               {old().backUp("b4 b5 b7 b8", replacing("a", 3)), "a1 a2 a3"},
		"counted from the exchange":   {old().backUp("b20 b21 b22", replacing("a", 20)), "a1 a2"},
		"the last sound backup stays": {damaged, "a1"},
		"one time in the future":      {old().backUp("b9000", replacing("a", 3)), "a1"},
		"a late time in the future":   {old().backUp("b4 b5 b6 b9000", replacing("a", 3)), "a1 a2"},
		"two times in the future":     {old().backUp("b9000 b9001", replacing("a", 3)), "a1 a2"},
		"replaced twice":              {old().backUp("b4", replacing("a", 3)).backUp("c6 c7 c8", replacing("b", 4), replacing("a", 3)), "a1 a2 a3"},
		"replaced before 0.7.0":       {old().backUp("b4 b5 b7 b8"), ""},
		"back, with a backup":         {old().backUp("a8").backUp("b6 b7 b9", replacing("a", 3)), "a1"},
		"back, without a backup":      {old().backUp("b4 b5 b7 b8", replacing("a", 3)).record("a", record.Choice{Number: 2}), ""},
		"another claim":               {old().backUp("b4 b5 b7 b8", replacing("a", 3), func(b *Backup) { b.Owner.Claim = "moved" }), ""},
		"another installation":        {newDiary().backUp("a1 a2 a3", named("x")).backUp("b4 b5 b7 b8", replacing("a", 3), named("y")), ""},
		"lent to a new volume":        {old().backUp("b4 b5 b7 b8", replacing("a", 3)).lend("a3"), "a1 a2"},
		"just discarded":              {discarded().backUp("b4 b5 b6"), ""},
		"discarded long ago":          {discarded().backUp("b5 b6 b7"), "a1 a2 a3"},
		"discarded, and a wrong time": {discarded().backUp("b9000 b9001"), ""},
		"discarded in the past":       {old().record("a", record.Choice{Number: 2, Discarded: onDay(-7000)}).backUp("b3 b4 b5"), ""},
		"replaced in the past":        {newDiary().backUp("a3 a-7000").backUp("b4 b5 b6", replacing("a", -7000)), "a3"},
		"discarded elsewhere":         {discarded().backUp("b5 b6 b7", func(b *Backup) { b.Parent = "other" }), ""},
		"discarded, and wanted again": {discarded().record("a", record.Choice{Number: 3}).backUp("b5 b6 b7"), ""},
		"discarded, and used again":   {discarded().backUp("a4 b5 b6 b7"), "a1"},
	} {
		catalog := New(c.Contents)
		if got := namesOf(catalog.Expired(catalog.series["a"])); got != c.expired {
			t.Errorf("%s: %q expire, want %q", name, got, c.expired)
		}
	}
}

func (d *diary) lend(data string) *diary {
	d.Receipts["loan"] = Receipt{Choices: []Chosen{{UUID: "z", Choice: record.Choice{Number: 1, Source: data}}}}
	return d
}

func TestAWrongClockSelectsNoLaterData(t *testing.T) {
	sinceDay1 := func(b *Backup) { b.Since = onDay(1) }
	for _, c := range []struct {
		backups string
		at      time.Time
		want    string
	}{
		{"a1 a2 a-7000 a4", onDay(2).Add(time.Hour), "a2"},
		{"a1 a2 a-7000 a-6999 a5", onDay(1).Add(time.Hour), "a1"},
		{"a1 a2 a-7000 a4", onDay(2), "a2"},
		{"a1 a2 a-7000 a4", onDay(5), "a4"},
		{"a1 a2 a-7000 a4", onDay(-7000), "a-7000"},
		{"a1 a2 a-7000", time.Time{}, "a-7000"},
		{"a-7000 a4", onDay(2), ""},
		{"a1 a90000 a3 a4", onDay(3).Add(time.Hour), "a3"},
	} {
		if got := New(newDiary().backUp(c.backups, sinceDay1).Contents).Of("a").Until(c.at).Newest().Data; got != c.want {
			t.Errorf("%s at %v: got %q, want %q", c.backups, c.at, got, c.want)
		}
	}
}

func TestADoubtfulTimeIsNotPassedOverSilently(t *testing.T) {
	c := New(newDiary().backUp("a1 a30 a3 a4").Contents)
	for at, want := range map[time.Time]string{onDay(4).Add(time.Hour): "clock has jumped", onDay(4): "a4", onDay(2): "a1"} {
		s, err := c.View(Reader{}).Choose(Selection{}, c.All(), at)
		if got := fmt.Sprint(s.Newest().Data, err); !strings.Contains(got, want) {
			t.Errorf("at %v: got %s, want %s", at, got, want)
		}
	}
}

func TestAShorterRuleLosesTheLastBackupOfReplacedData(t *testing.T) {
	yearly := func(b *Backup) { b.Policy.Backups.Yearly = 1 }
	c := New(newDiary().backUp("a3").backUp("b7 b8 b9", replacing("a", 3), yearly).Contents)
	list := slices.Concat(c.All()...)
	for rule, want := range map[retention.Rule]string{{Daily: 3}: "a3", {Daily: 2}: "a3 b8", {Daily: 30}: ""} {
		if got := namesOf(LostWith(list, "b", rule, onDay(10))); got != want {
			t.Errorf("%v loses %q, want %q", rule, got, want)
		}
	}
}

func TestAWrongClockDuringAReplacementSelectsNoLaterData(t *testing.T) {
	copied := func(b *Backup) { b.Use.CopyOf, b.Predecessors = onDay(1), []string{"a"} }
	c := New(newDiary().backUp("a1").backUp("b-7000 b4", copied).Contents)
	if s, err := c.View(Reader{}).Choose(Selection{}, c.All(), onDay(2)); err != nil || s.Newest().Data != "a1" {
		t.Errorf("got %q: %v", s.Newest().Data, err)
	}
}

func TestAHistoryLacksWhatAnotherClaimHasWrittenToItsFormerVolume(t *testing.T) {
	moved := func(b *Backup) { b.Owner.Namespace = "store" }
	for later, want := range map[string]string{"": "a1 b4", "a5": "b4"} {
		c := New(newDiary().backUp("a1").backUp("b4", replacing("a", 3), moved).backUp(later).Contents)
		if got := namesOf(slices.Concat(c.View(Reader{}).Select(Selection{Names: []string{"store/data"}, WithFormer: true})...)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestADiscardCountsForATimeBeforeIt(t *testing.T) {
	c := New(newDiary().backUp("a1").record("a", record.Choice{Number: 2, Discarded: onDay(3)}).Contents)
	if s, err := c.View(Reader{}).Choose(Selection{}, c.All(), onDay(2)); err == nil || !strings.Contains(err.Error(), "discarded copy") {
		t.Errorf("got %q: %v", s.Newest().Data, err)
	}
}
