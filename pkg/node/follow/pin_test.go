package follow

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// Each history starts with the pool online on a. The node restarts after each step, or never.
func TestNodeKeepsItsPool(t *testing.T) {
	for _, c := range []struct {
		name, history string
		// staged and idle are the node's last host with and without volumes, or "-" if I/O waits. A
		// "!" means that the node reports a conflict.
		staged, idle string
	}{
		{"dead host", "down online:2", "a!", "a!"},
		{"dead host is removed from the configuration", "down online:2, removed online:2", "a!", "b"},
		{"dead host returns without the pool", "down online:2, exported online:2", "-!", "b"},
		{"dead host returns with the pool", "down online:2, exported online:2, online:1:y online:2", "a!", "b!"},
		{"host starts", "starting online:2", "a!", "a!"},
		{"one suspended report", "suspended:1:x exported, down online:2", "-!", "-!"},
		{"one restoring report", "restoring::y online:2", "-!", "-!"},
		{"drain", "draining:1:x online:2", "-!", "-!"},
		{"export", "exported exported, down online:2", "-!", "b"},
		{"copy on the same host", "online:2:y exported", "-!", "a"},
		{"copy on the same host with an older Tarn", "online:1 exported, online:2 exported", "-!", "a"},
		{"copy with the same import on another host", "exported online:2:x", "-!", "b"},
		{"other host without a GUID", "exported online::y", "-!", "b"},
		{"same import without a GUID", "online::x exported, exported online:2", "-!", "b"},
		{"older host restarts without a GUID", "online: exported", "a!", "a"},
		{"copy is exported again", "exported online:2, exported exported, online:1:y exported", "a", "a"},
		{"move", "draining:1:x exported, exported online:1:y", "b", "b"},
		{"takeover", "down online:1:y", "b", "b"},
		{"reguid", "online:2:x exported", "a", "a"},
		{"reguid and takeover", "online:2:x exported, down online:2:y", "b", "b"},
		{"reguid just before the drain", "draining:2:x exported, exported online:2:y", "b", "b"},
		{"reguid after a move", "exported online:1:y, exported online:2:y", "b", "b"},
		{"reguid and a copy with the old GUID", "online:2:x exported, down online:1:y", "a!", "a!"},
	} {
		for staged, want := range map[bool]string{true: c.staged, false: c.idle} {
			for _, restarts := range []bool{false, true} {
				n := newNode(t)
				for step := range strings.SplitSeq("online:1:x exported,"+c.history, ",") {
					if restarts {
						n = start(t, n.path)
					}
					n.staged = staged
					if err := n.Apply(t.Context(), AllPools, answersOf(step)); err != nil && !strings.Contains(err.Error(), "older copy") {
						t.Fatal(err)
					}
				}
				got := n.calls[len(n.calls)-1:]
				if n.Locations()[directory.Key{Pool: "tank", Protocol: "iscsi"}].Status == directory.Conflict {
					got += "!"
				}
				if got != want {
					t.Errorf("%s (staged: %v, restarts: %v): got %s, want %s", c.name, staged, restarts, got, want)
				}
			}
		}
	}
}

func TestNoHistoryLeadsToTheCopy(t *testing.T) {
	original := rapid.SampledFrom(strings.Fields("down starting removed exported restoring::y online:1:x online:1:y suspended:1:x faulted:1:x draining:1:x"))
	copied := rapid.SampledFrom(strings.Fields("down starting removed exported restoring::x online:2:x online:2 online: degraded:2:y suspended:2:y draining:2:y"))
	histories := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) string { return original.Draw(t, "a") + " " + copied.Draw(t, "b") }), 4, 8)
	for seed := range 100 {
		n, history := newNode(t), histories.Example(seed)
		n.hear("<nil>", "online:1:x exported")
		for i, step := range history {
			if (seed+i)%3 == 0 {
				n = start(t, n.path)
			}
			n.hear("", step)
			n.wantLocation(hostB, "")
			if strings.Contains(n.calls, "b") {
				t.Fatalf("the node follows the copy after %q", history[:i+1])
			}
		}
	}
}

func TestRefusalGivesSafeAdviceAndEndsWithTheLastVolume(t *testing.T) {
	n := newNode(t)
	n.hear("<nil>", "online exported")
	n.hear("stopping the pods of its volumes on all nodes, and only then take a:9806 out of the list of hosts", "down online:2")
	n.wantLocation(hostB, "the pool on b has the GUID 2, but this node has used the pool with the GUID 1")
	n.staged, n.stagedErr = false, errors.New("a record is damaged")
	n.hear("a record is damaged", "removed online:2")
	n.wantCalls("a")

	n.stagedErr = nil
	n.hear("<nil>", "removed online:2")
	n.wantLocation(hostA, hostB)
	n.staged = true
	n.hear("older copy", "online down")
	n.wantCalls("b")
}

func TestRunningStageKeepsThePin(t *testing.T) {
	n := newNode(t)
	n.staged = false
	n.hear("<nil>", "online exported")
	if _, err := n.Locate(t.Context(), "tank", "iscsi", nil); err != nil {
		t.Fatal(err)
	}
	n.hear("older copy", "exported online:2")
	n.Release("tank")
	n.hear("<nil>", "exported online:2")
	n.wantCalls("a-b")
}

func TestPublishContextCannotMoveStagedVolumes(t *testing.T) {
	n := newNode(t)
	n.hear("<nil>", "down down")
	n.wantLocation(hostA, hostA)
	n.wantLocation(hostB, hostA)
	n = start(t, n.path)
	n.hear("whose GUID no directory has reported", "down online:2")
	n.wantCalls("a")

	n.staged = false
	n.hear("<nil>", "down down")
	n.wantLocation(hostB, hostB)
	n.staged = true
	n.hear("<nil>", "down online:2")
	n.wantCalls("b")
}

func TestPinCoversAllProtocols(t *testing.T) {
	onlyNFS := answersOf("online down")
	onlyNFS[0].Reports = onlyNFS[0].Reports[1:]
	for _, then := range []string{"down down", "online:2 down"} {
		n := newNode(t)
		if err := n.Apply(t.Context(), AllPools, onlyNFS); err != nil {
			t.Fatal(err)
		}
		n.hear("", then)
		if then == "down down" {
			n.wantLocation(hostB, "instead of the pool's last host")
		} else {
			n.wantLocation(hostA, "older copy")
		}
		n.wantCalls("")
	}
}

// The entries have the form that version 0.2.0 writes.
func TestUpgradeWithStagedVolumes(t *testing.T) {
	const report = `{"pool":"tank","protocol":"iscsi","state":"online","addresses":["` + hostA + `"],"guid":"1","host":"a"}`
	for _, c := range []struct{ entry, answers, want string }{
		{`"location":{"status":"located","report":` + report + `,"server":"a:9806"}`, "removed online:2", "a"},
		{`"location":{"status":"conflict","report":` + report + `,"server":"a:9806"},"wasReported":true`, "removed online:2", "a"},
		{`"location":{"status":"located","report":` + report + `,"server":"a:9806"}`, "down online", "ab"},
		{`"location":{"status":"unknown"},"published":["` + hostA + `"]`, "down online:2", "a"},
		{`"location":{"status":"nowhere"},"published":["` + hostA + `"],"wasReported":true`, "exported online", "-b"},
	} {
		path := t.TempDir() + "/locations.json"
		if err := os.WriteFile(path, fmt.Appendf(nil, `{"pools":[{"pool":"tank","protocol":"iscsi",%s}]}`, c.entry), 0o600); err != nil {
			t.Fatal(err)
		}
		n := start(t, path)
		n.hear("", c.answers)
		if n.calls != c.want {
			t.Errorf("%s, then %s: the follower got %q, want %q", c.entry, c.answers, n.calls, c.want)
		}
	}
}
