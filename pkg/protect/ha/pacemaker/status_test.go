package pacemaker

import (
	"os"
	"strings"
	"testing"
)

func realOutput(t testing.TB) string {
	raw, err := os.ReadFile("testdata/crm_mon-2.1.5.xml")
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

func TestObstaclesInRealOutput(t *testing.T) {
	const b = `name="b" id="2" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false"`
	node := func(old, changed string) [2]string { return [2]string{b, strings.Replace(b, old, changed, 1)} }
	for _, c := range []struct {
		change [2]string
		want   string
		isOff  bool
	}{
		{[2]string{}, "", false},
		{node(`online="true"`, `online="false"`), "b is offline", true},
		{node(`pending="false"`, `pending="true"`), "b is offline", false},
		{node(`unclean="false"`, `unclean="true"`), "not fenced yet", false},
		{node(`name="b"`, `name="c"`), "not fenced yet", false},
		{node(`standby="false"`, `standby="true"`), "standby mode", false},
		{node(`maintenance="false"`, `maintenance="true"`), "b is in maintenance", false},
		{[2]string{`managed="true"`, `managed="false"`}, "does not manage tarn-pool", false},
		{[2]string{`with_quorum="true"`, `with_quorum="false"`}, "no quorum", false},
		{[2]string{`present="true"`, `present="false"`}, "no quorum", false},
		{[2]string{`maintenance-mode="false"`, `maintenance-mode="true"`}, "maintenance mode", false},
		{[2]string{"</node_history>", `<node name="b"><resource_history id="tarn-pool" fail-count="1"/></node></node_history>`}, "has failed on b", false},
	} {
		s, err := ParseStatus([]byte(strings.Replace(realOutput(t), c.change[0], c.change[1], 1)))
		got := s.Obstacle("b")
		if err != nil || (got == "") != (c.want == "") || !strings.Contains(got, c.want) || s.Node("b").IsOff() != c.isOff || s.Active() != "a" || !s.Options.Fencing {
			t.Errorf("%s: got %q, %v", c.change[1], got, err)
		}
	}
}

// An answer that cannot be understood must never look like a fenced host.
func FuzzParseStatus(f *testing.F) {
	f.Add(realOutput(f))
	f.Fuzz(func(t *testing.T, text string) {
		if s, _ := ParseStatus([]byte(text)); s.Node("unlisted").IsOff() && !strings.Contains(text, "unlisted") {
			t.Error("a host that is not listed counts as fenced")
		}
	})
}
