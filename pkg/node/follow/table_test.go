package follow

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/directory"
)

const hostA, hostB = "192.0.2.10:3260", "192.0.2.11:3260"

// testNode is a Table with an iSCSI follower that records its calls.
type testNode struct {
	*Table
	t    *testing.T
	logs *logtest.Hook
	// calls has one letter for each call of Follow: the host, or "-" for none.
	calls string
	err   error
	// unconfirmed is the last argument of SetUnconfirmed, and confirmedAfter is calls when it became false.
	unconfirmed    bool
	confirmedAfter string
	// staged and stagedErr are the results of IsStaged.
	staged    bool
	stagedErr error
}

func newNode(t *testing.T) *testNode { return start(t, t.TempDir()+"/locations.json") }

func start(t *testing.T, path string) *testNode {
	log, logs := logtest.NewNullLogger()
	n := &testNode{t: t, logs: logs, staged: true}
	n.Table = Open(path, map[string]attach.Follower{"iscsi": n}, log)
	n.IsStaged = func(context.Context, string) (bool, error) { return n.staged, n.stagedErr }
	return n
}

func (n *testNode) Follow(_ string, addresses []netip.AddrPort) error {
	n.calls += map[string]string{"[" + hostA + "]": "a", "[" + hostB + "]": "b", "[]": "-"}[fmt.Sprint(addresses)]
	return n.err
}

func (n *testNode) SetUnconfirmed(_ string, unconfirmed bool) {
	if n.unconfirmed && !unconfirmed {
		n.confirmedAfter = n.calls
	}
	n.unconfirmed = unconfirmed
}

// answersOf returns the answers of the hosts a and b, with one word for each host. The word is
// "down", "starting", "removed" for a host that is not configured, or STATE[:GUID[:IMPORT]].
// Without a colon, a healthy pool has the GUID 1.
func answersOf(words string) []directory.Answer {
	var answers []directory.Answer
	for i, word := range strings.Fields(words) {
		host := "ab"[i : i+1]
		answer := directory.Answer{Server: host + ":9806"}
		switch word {
		case "removed":
			continue
		case "down":
			answer.Err = errors.New("down")
		case "starting":
		default:
			parts := strings.Split(word+"::", ":")
			r := directory.Report{State: directory.State(parts[0]), GUID: parts[1], Import: parts[2], Host: host, Addresses: []string{[]string{hostA, hostB}[i]}}
			if r.State.Healthy() && len(parts) == 3 {
				r.GUID = "1"
			}
			for _, protocol := range []string{"iscsi", "nfs"} {
				r.Key = directory.Key{Pool: "tank", Protocol: protocol}
				answer.Reports = append(answer.Reports, r)
			}
		}
		answers = append(answers, answer)
	}
	return answers
}

// hear applies answers and checks the result, which is "<nil>" or part of an error.
func (n *testNode) hear(want, words string) {
	n.t.Helper()
	if err := n.Apply(n.t.Context(), AllPools, answersOf(words)); !strings.Contains(fmt.Sprint(err), want) {
		n.t.Errorf("%s: got %v, want %s", words, err, want)
	}
}

func (n *testNode) wantCalls(want string) {
	n.t.Helper()
	if n.calls != want {
		n.t.Errorf("the follower got %q, want %q", n.calls, want)
	}
	n.calls = ""
}

// wantLocation locates the pool as a whole stage does, and checks the addresses or the error.
func (n *testNode) wantLocation(published, want string) {
	n.t.Helper()
	addresses, err := n.Locate(n.t.Context(), "tank", "iscsi", []netip.AddrPort{netip.MustParseAddrPort(published)})
	if err == nil {
		n.Release("tank")
	}
	if got := fmt.Sprint(addresses, err); !strings.Contains(got, want) {
		n.t.Errorf("got %s, want %s", got, want)
	}
}

func TestMoveWithRestarts(t *testing.T) {
	n := newNode(t)
	n.hear("<nil>", "online exported")
	n.hear("<nil>", "online online")
	if c, abnormal := n.Condition("tank", "iscsi"); !abnormal || c.Reason != "PoolClaimedTwice" {
		t.Errorf("the condition is %+v", c)
	}
	if e := n.logs.LastEntry(); !strings.Contains(fmt.Sprint(e.Level, e.Data), "error") || !strings.Contains(fmt.Sprint(e.Data), "online on a and online on b") {
		t.Errorf("logged %+v", e)
	}
	n.hear("<nil>", "draining exported")
	n.wantLocation(hostA, "no host serves pool tank")
	n.wantCalls("a-")

	n = start(t, n.path)
	n.hear("<nil>", "exported online")
	n.wantCalls("-b")

	n = start(t, n.path)
	n.wantCalls("b")
	if c, abnormal := n.Condition("tank", "iscsi"); !abnormal || c.Reason != "PoolNotReported" {
		t.Errorf("before the first answer, the condition is %+v", c)
	}
	n.hear("<nil>", "down down")
	n.wantLocation(hostA, hostB)
	n.wantCalls("")
}

func TestSilentHostIsUnconfirmed(t *testing.T) {
	n := newNode(t)
	n.hear("<nil>", "down down")
	n.wantLocation(hostA, hostA)
	for _, step := range []struct {
		answers string
		want    bool
	}{{"down down", false}, {"online exported", false}, {"down exported", true}, {"down restoring", true}, {"down online", false}} {
		if n.hear("<nil>", step.answers); n.unconfirmed != step.want {
			t.Errorf("%s: unconfirmed is %t", step.answers, n.unconfirmed)
		}
	}
	if n.confirmedAfter != "ab" {
		t.Errorf("the addresses were confirmed after the calls %q, which lack the new host", n.confirmedAfter)
	}
}

func TestPublishContextIsTheFallback(t *testing.T) {
	n := newNode(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.Locate(ctx, "tank", "iscsi", nil); !errors.Is(err, context.Canceled) {
		t.Errorf("Locate did not wait for the directory: %v", err)
	}
	n.hear("<nil>", "down down")
	n.wantLocation(hostA, hostA)
	n.wantCalls("a")

	n = start(t, n.path)
	n.hear("<nil>", "online online")
	n.wantLocation(hostB, hostA)
	n.hear("<nil>", "exported online")
	n.wantCalls("ab")
}

func TestFailures(t *testing.T) {
	path := t.TempDir() + "/locations.json"
	if err := os.WriteFile(path, []byte("{damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := start(t, path)
	answers := answersOf("online")
	answers[0].Reports[0].Addresses = []string{"nonsense"}
	if err := n.Apply(t.Context(), AllPools, answers); !strings.Contains(fmt.Sprint(err), "invalid address") {
		t.Errorf("got %v", err)
	}
	n.err = errors.New("the port is taken")
	n.hear("the port is taken", "online exported")
	n.wantLocation(hostA, "the port is taken")
	n.err = nil
	n.hear("<nil>", "online exported")
	n.wantCalls("aaa")

	n.path += "/unwritable"
	n.hear("cannot store", "exported online")
	n.wantCalls("b")
	n.wantLocation(hostB, "cannot store")
}

func TestConflictDuringAMoveKeepsTheVolumesWaiting(t *testing.T) {
	n := newNode(t)
	n.hear("<nil>", "down down")
	n.wantLocation(hostA, hostA)
	n.hear("<nil>", "draining:1 exported")
	n.hear("<nil>", "online online")
	n.wantCalls("a-")

	n = start(t, n.path)
	n.hear("<nil>", "online online")
	n.wantLocation(hostA, "cannot locate pool tank")
	n.hear("<nil>", "exported online")
	n.wantCalls("-b")
}
