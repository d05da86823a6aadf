package zfs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// printEvent prints a history event as `zpool events -Hv` does.
func printEvent(eid int, operation, dataset, detail string) string {
	return fmt.Sprintf(`Mar  1 2026 09:00:00.000000001	sysevent.fs.zfs.history_event
        version = 0x0
        class = "sysevent.fs.zfs.history_event"
        pool = "tank"
        pool_guid = 0x3c5d
        history_hostname = "nas"
        history_dsname = "%s"
        history_internal_str = "%s"
        history_internal_name = "%s"
        history_txg = 0x1f
        time = 0x69a40010 0x1 
        eid = %#x

`, dataset, detail, operation, eid)
}

const printedFault = `Mar  1 2026 09:00:00.000000002	ereport.fs.zfs.checksum
        class = "ereport.fs.zfs.checksum"
        detector = (embedded nvlist)
                version = 0x0
                pool = 0x3c5d
        (end detector)
        pool = "tank"
        time = 0x69a40010 0x2 
        eid = 0x9

`

func TestParseEvents(t *testing.T) {
	got := parseEvents(printEvent(8, "set", "tank/my data", `tarn:name="a = b"`) + printedFault)
	want := []Event{
		{ID: "0x69a40010 0x1 0x8", Class: HistoryEvent, Pool: "tank", Operation: "set", Dataset: "tank/my data", Detail: `tarn:name="a = b"`},
		{ID: "0x69a40010 0x2 0x9", Class: "ereport.fs.zfs.checksum", Pool: "tank"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestEventsBeforeAGapAreOmitted(t *testing.T) {
	for name, gap := range map[string]string{
		"dropped events":   "dropped 3 events\n",
		"a forged dataset": printEvent(2, "set", "tank/a", "x:y=\"\n        history_dsname = \"tank/b"),
		"a forged end":     printEvent(2, "set", "tank/a", "x:y=\"\n        eid = 0x7\n"),
	} {
		got := parseEvents(printEvent(1, "set", "tank/a", "") + gap + printEvent(3, "destroy", "tank/a", ""))
		if len(got) != 1 || got[0].Operation != "destroy" {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// checkNoHiddenEvent checks that a property value cannot make an event disappear unnoticed.
func checkNoHiddenEvent(t *testing.T, detail string) {
	got := parseEvents(printEvent(1, "create", "tank/first", "") + printEvent(2, "set", "tank/a", detail) + printEvent(3, "destroy", "tank/b", ""))
	if len(got) == 0 || got[len(got)-1].Dataset != "tank/b" {
		t.Fatalf("with the detail %q, the last event is missing from %+v", detail, got)
	}
	if got[0].Dataset == "tank/first" && got[1].Dataset != "tank/a" {
		t.Fatalf("with the detail %q, the second event is missing from %+v", detail, got)
	}
}

func TestNoValueHidesAnEvent(t *testing.T) {
	pieces := []string{"\n", "        ", " = ", `"`, "dropped ", "0x1", "\n        eid = 0x5", "\n        class = \"a\""}
	pieces = append(pieces, eventFields...)
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var detail strings.Builder
		for range random.IntN(12) {
			detail.WriteString(pieces[random.IntN(len(pieces))])
		}
		checkNoHiddenEvent(t, detail.String())
	}
}

func FuzzParseEvents(f *testing.F) {
	f.Add("x:y=1\n        eid = 0x7")
	f.Fuzz(checkNoHiddenEvent)
}

// queueModule is a module whose event queue ends with the event that has the number last.
type queueModule struct {
	fixedModule
	last, load uint64
}

func (m queueModule) loadID() uint64                 { return m.load }
func (m queueModule) isLastEvent(number uint64) bool { return number == m.last }

func TestEventsAreListedOnlyIfTheQueueHasChanged(t *testing.T) {
	client, s := scripted(t, map[string]string{})
	for _, c := range []struct {
		when     string
		module   queueModule
		dataset  string
		commands int
	}{
		{"at first", queueModule{last: 0x1a}, "tank/a", 1},
		{"without a new event", queueModule{last: 0x1a}, "tank/a", 0},
		{"after a new event", queueModule{last: 0x1b}, "tank/b", 1},
		{"after the module was loaded again", queueModule{last: 0x1b, load: 1}, "tank/c", 1},
		{"again without a new event", queueModule{last: 0x1b, load: 1}, "tank/c", 0},
	} {
		client.module, s.lines = c.module, nil
		s.answers["zpool events"] = printEvent(1, "create", "tank", "") + printEvent(int(c.module.last), "set", c.dataset, "")
		got, err := client.Events(t.Context())
		if err != nil || len(got) != 2 || got[1].Dataset != c.dataset || len(s.lines) != c.commands {
			t.Errorf("%s: got %+v, %v, after %q", c.when, got, err, s.lines)
		}
	}
}
