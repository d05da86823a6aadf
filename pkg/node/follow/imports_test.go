package follow

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// failoverAnswers is like answersOf. A word that ends in ">" comes from a host with high availability,
// and can continue with the import that it replaces.
func failoverAnswers(step string) []directory.Answer {
	answers := answersOf(strings.ReplaceAll(step, ">", ":::"))
	for i, word := range strings.Fields(step) {
		_, replaced, hasFailover := strings.Cut(word, ">")
		for j := range answers[i].Reports {
			answers[i].Reports[j].HasFailover, answers[i].Reports[j].Replaces = hasFailover, strings.Fields(replaced)
		}
	}
	return answers
}

func TestNodeNeverReturnsToAReplacedImport(t *testing.T) {
	const takeover, refused = "online:1:x exported, down online:1:y, ", "reset a"
	// host is the last host of the volumes, and stage is part of the result of a new stage.
	for _, c := range []struct{ name, history, host, stage string }{
		{"paused host resumes", takeover + "online:1:x online:1:y", "b", hostB},
		{"good host dies", takeover + "online:1:x online:1:y, online:1:x down", "b", refused},
		{"good host stops", takeover + "online:1:x exported", "-", refused},
		{"good host returns", takeover + "online:1:x exported, online:1:x online:1:z", "b", hostB},
		{"stale daemon restarts", takeover + "starting exported, online::x exported", "-", refused},
		{"stale host is reset and takes over", takeover + "online:1:x down, online:1:z down", "a", hostA},
		{"there and back", takeover + "exported online:1:y, online:1:z exported", "a", hostA},
		{"hosts report no import", "online:1 exported, down online:1, online:1 down", "a", hostA},
		{"mistaken import is undone", "online:1:x exported, online:1:x online:1:y, online:1:x exported", "a", hostA},
		{"unknown order", "exported exported, down online:1:y, online:1:x down, down online:1:y", "b", hostB},
		{"node joins after the takeover", "down online:1:y>a/x, online:1:x>b/w down", "b", refused},
		{"node misses the takeover", "online:1:x> down, online:1:x> online:1:y>a/x", "b", hostB},
		{"successor is not ready", "online:1:x> down, online:1:x> restoring:1:y>a/x", "-", refused},
		{"stale copy or rewind", "down online:1:y>a/x, online:1:z>b/w down", "a", hostA},
		{"record in another ZFS pool", "online:1:x> restoring:2:y>a/x", "a", hostA},
		{"unserved", "exported exported", "-", "import the pool on a storage host"},
		{"unserved with failover", "exported> exported, down down", "-", "tarn ha status"},
		{"failover is undone", "exported> exported>, exported down", "-", "import the pool on a storage host"},
	} {
		for variant := range 4 {
			n, staged, restarts := newNode(t), variant&1 != 0, variant&2 != 0
			for step := range strings.SplitSeq(c.history, ",") {
				if restarts {
					n = start(t, n.path)
				}
				n.staged = staged
				if err := n.Apply(t.Context(), AllPools, failoverAnswers(step)); err != nil && !strings.Contains(err.Error(), refused) {
					t.Errorf("%s: %v", c.name, err)
				}
			}
			stage := fmt.Sprint(n.Locate(t.Context(), "tank", "iscsi", []netip.AddrPort{netip.MustParseAddrPort(hostA)}))
			if !strings.HasSuffix(n.calls, c.host) || !strings.Contains(stage, c.stage) {
				t.Errorf("%s (staged: %v, restarts: %v): got %s and %q, want %s and %q", c.name, staged, restarts, n.calls, stage, c.host, c.stage)
			}
		}
	}
}

func TestNodeReturnsToAnImportThatItLeftForAnotherZFSPool(t *testing.T) {
	n := newNode(t)
	n.staged = false
	for _, step := range []string{"online:1:x exported", "exported online:2:y", "online:1:x exported"} {
		n.hear("<nil>", step)
	}
}
