package specs

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const driver = Prefix + " [Driver: io.github.tarn-csi]"

func spec(protocol, group, text string) Spec {
	return Spec{protocol, "[Testpattern: Dynamic PV (xfs)] " + group + " " + text}
}

// report returns a JSON report with another suite's spec, and a spec of subPath for each text, state and message.
// One container has no text, as in the specs of snapshots.
func report(t *testing.T, entries ...[3]string) []byte {
	t.Helper()
	type object = map[string]any
	list := []object{{"ContainerHierarchyTexts": []string{"[sig-node] Pods", "when"}, "LeafNodeText": "other", "State": "passed"}}
	for _, e := range entries {
		list = append(list, object{
			"ContainerHierarchyTexts": []string{driver, "[Testpattern: Dynamic PV (xfs)] subPath", ""},
			"LeafNodeText":            e[0], "State": e[1], "Failure": object{"Message": e[2]},
		})
	}
	text, err := json.Marshal([]object{{"SpecReports": list}})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestListHasOnlyTheSuite(t *testing.T) {
	list, err := List("nfs", report(t, [3]string{"works", "passed"}))
	if err != nil || !slices.Equal(list, []Spec{spec("nfs", "subPath", "works")}) {
		t.Errorf("got %v, %v", list, err)
	}
	for name, text := range map[string][]byte{"no spec": report(t), "a name twice": report(t, [3]string{"a"}, [3]string{"a"}), "no JSON": []byte("[{")} {
		if _, err := List("nfs", text); err == nil {
			t.Errorf("a report with %s is accepted", name)
		}
	}
}

func TestOutcome(t *testing.T) {
	for _, test := range []struct {
		state, message string
		want           State // empty: an error
	}{
		{"passed", "", Passed},
		{"skipped", "not supported", Skipped},
		{"failed", "wrong", Failed},
		{"panicked", "nil", Failed},
		{"timedout", "late", Failed},
		{"skipped", "", ""}, // the focus missed the spec
		{"interrupted", "by user", ""},
	} {
		text := report(t, [3]string{"works too", "passed"}, [3]string{"works", test.state, test.message})
		state, reason, err := spec("nfs", "subPath", "works").Outcome(text)
		if state != test.want || (err != nil) != (test.want == "") || err == nil && reason != test.message {
			t.Errorf("%+v: got %q, %q, %v", test, state, reason, err)
		}
	}
}

func TestFocusSelectsOneSpec(t *testing.T) {
	s := spec("nfs", "provisioning", "with pvc data source")
	focus := regexp.MustCompile(s.Focus())
	if name := driver + " " + s.Name; !focus.MatchString(name) || focus.MatchString(name+" (ROX mode)") {
		t.Errorf("%s does not match only %s", focus, name)
	}
}

func TestNeedsAndExclusions(t *testing.T) {
	const shared = "should concurrently access the single volume from pods on different node [Slow]"
	for _, test := range []struct {
		spec     Spec
		need     Need
		excluded bool
	}{
		{spec("nfs", "volumes", "should store data [Slow]"), OneNode, false},
		{spec("nfs", "volumeLimits", "should support volume limits [Serial]"), Alone, false},
		{spec("nfs", "capacity", "provides storage capacity information"), Alone, false},
		{spec("nfs", "subPath", "should unmount [Disruptive] [Slow]"), OneNode, true},
		{spec("nfs", "volume-stress", "multiple pods"), OneNode, true},
		{spec("nfs", "pvc-deletion-performance", "should delete"), OneNode, true},
		{spec("nfs", "multiVolume", shared), TwoNodes, false},
		{spec("iscsi", "multiVolume", shared), TwoNodes, true},
		{Spec{"iscsi", "[Testpattern: Dynamic PV (block volmode)] multiVolume " + shared}, TwoNodes, false},
	} {
		if need, reason := test.spec.Need(), test.spec.exclusion(); need != test.need || (reason != "") != test.excluded {
			t.Errorf("%s: need %d, exclusion %q", test.spec, need, reason)
		}
	}
}

func TestPendingCoversEachGroupFirst(t *testing.T) {
	var all []Spec
	for _, protocol := range []string{"nfs", "iscsi"} {
		for _, text := range strings.Fields("a b c d e f g h") {
			all = append(all, spec(protocol, "subPath", text))
		}
		all = append(all, spec(protocol, "volumes", "a"), spec(protocol, "capacity", "a"))
	}
	pending, groups := Pending(all, nil), map[string]bool{}
	for _, s := range pending[:6] {
		groups[s.Protocol+s.Group()] = true
	}
	if len(pending) != len(all) || len(groups) != 6 {
		t.Errorf("the order is %v", pending)
	}
}

func TestPartsHoldEachSpecOnce(t *testing.T) {
	all := []Spec{spec("nfs", "subPath", "z [Disruptive]")}
	for _, text := range strings.Fields("a b c d e f g") {
		all = append(all, spec("nfs", "subPath", text), spec("iscsi", "volumes", text))
	}
	runs := map[Spec]int{}
	for _, name := range []string{"1/3", "2/3", "3/3"} {
		slices.Reverse(all) // each run lists the specs in another order
		part, err := Part(all, name)
		if err != nil || len(part) < 4 || len(part) > 5 {
			t.Errorf("the part %s has %v, %v", name, part, err)
		}
		for _, s := range part {
			runs[s]++
		}
	}
	for _, s := range all {
		if isExcluded := s.exclusion() != ""; runs[s] > 1 || isExcluded != (runs[s] == 0) {
			t.Errorf("%s is in %d parts", s, runs[s])
		}
	}
	for _, name := range []string{"", "3", "0/3", "4/3", "1/0", "1/3/5", "a/b"} {
		if _, err := Part(all, name); err == nil {
			t.Errorf("the part %q is accepted", name)
		}
	}
}

func record(t *testing.T, dir Results, s Spec, state State, reason string) {
	t.Helper()
	if err := dir.Record(Result{Spec: s, State: state, Reason: reason, Revision: "r-" + string(state)}, []byte("log")); err != nil {
		t.Fatal(err)
	}
}

func TestResumeAndCount(t *testing.T) {
	var (
		passed, failed  = spec("nfs", "subPath", "a"), spec("nfs", "subPath", "b")
		skipped, flaky  = spec("nfs", "topology", "a"), spec("iscsi", "subPath", "b")
		fresh, excluded = spec("iscsi", "subPath", "a"), spec("iscsi", "subPath", "c [Disruptive]")
		all             = []Spec{passed, failed, skipped, flaky, fresh, excluded}
		dir             = Results(filepath.Join(t.TempDir(), "results"))
	)
	record(t, dir, passed, Passed, "")
	record(t, dir, failed, Failed, "wrong")
	record(t, dir, failed, Failed, "wrong")
	record(t, dir, skipped, Skipped, "One zone -- skipping")
	record(t, dir, flaky, Failed, "late")
	record(t, dir, flaky, Passed, "")
	record(t, dir, spec("nfs", "subPath", "of another version of the suite"), Passed, "")
	results, err := dir.Read(all...)
	if err != nil {
		t.Fatal(err)
	}
	if got := Pending(all, results); !slices.Equal(got, []Spec{fresh, failed}) {
		t.Errorf("pending: %v", got)
	}
	table := Table(all, results)
	for _, line := range []string{
		"| iscsi | 1 | 0 | 0 | 1 | 1 |\n| nfs | 1 | 1 | 1 | 0 | 0 |\n",
		"| 1 | Left out | `[Disruptive]`",
		"| 1 | Skipped | `topology`: One zone |\n",
		"Tested revisions: r-failed, r-passed, r-skipped\n",
		flaky.ID() + ": passed in its last run, failures: 1.",
		failed.ID() + ": failed in its last run, failures: 2.",
	} {
		if !strings.Contains(table, line) {
			t.Errorf("the table lacks %q:\n%s", line, table)
		}
	}
	if logs, err := filepath.Glob(filepath.Join(string(dir), "*.log")); err != nil || len(logs) != 3 {
		t.Errorf("three failures have the logs %v: %v", logs, err)
	}
}

func TestDamagedResultIsReported(t *testing.T) {
	dir, s := Results(t.TempDir()), spec("nfs", "subPath", "a")
	if err := os.WriteFile(dir.path(s), []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := dir.Read(s); err == nil || !strings.Contains(err.Error(), s.ID()) {
		t.Errorf("got %v", err)
	}
}
