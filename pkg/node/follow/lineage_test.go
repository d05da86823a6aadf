package follow

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// answersWithLineage is like answersOf. A word can end with /GENERATION/TERM/SUCCESSOR, which makes its pool
// one of the copies with the GUIDs 1 and 2.
func answersWithLineage(step string) []directory.Answer {
	answers := answersOf(regexp.MustCompile(`/\S*`).ReplaceAllString(step, ""))
	for i, word := range strings.Fields(step) {
		parts := strings.Split(word+"/", "/")
		for j := 0; len(parts) > 2 && j < len(answers[i].Reports); j++ {
			r := &answers[i].Reports[j]
			r.Generation, r.Term, r.Successor, r.GUIDs = uint64(parts[1][0]-'0'), uint64(parts[2][0]-'0'), parts[3], []string{"1", "2"}
		}
	}
	return answers
}

func TestNodeFollowsMigrationsAndPromotions(t *testing.T) {
	for _, c := range []struct {
		name, history string
		// want is the node's last host, or "-" if I/O waits, and the oldest usable generation.
		want string
	}{
		{"migration", "draining:1:x/0/0 exported, exported:1/0/1/2 exported, down online:2/0/1", "b0"},
		{"migration while the node is away", "exported:1/0/1/2 online:2/0/1", "b0"},
		{"copy that the old host has not named", "draining:1:x/0/0 exported, down online:2/0/1", "-0"},
		{"another copy than the named one", "exported:1/0/1/2 online:3/0/1", "-0"},
		{"old copy after the handover", "exported:1/0/1/2 exported, online:1:x/0/0 exported", "-0"},
		{"way back", "exported:1/0/1/2 online:2/0/1, exported:1/0/1/2 exported:2/0/2/1, exported:1/0/1/2 down, online:1:x/0/2 down", "a0"},
		{"promotion", "down online:2/1/1", "b1"},
		{"promotion beside the old host", "online:1:x/0/0 online:2/1/1", "b1"},
		{"promoted host is not ready", "down restoring:2/1/1", "-1"},
		{"old host returns alone", "down online:2/1/1, online:1:y/0/0 down", "b1"},
		{"old host returns after an export", "down online:2/1/1, online:1:y/0/0 exported", "-1"},
		{"migration after a promotion", "down online:2/1/1, online:1:y/1/2 exported:2/1/2/1", "a1"},
		{"both while the node is away", "online:1:x/1/2 down", "a1"},
		{"promotion of an unrelated pool", "online:7:x exported, down online:2/1/1", "a0"},
	} {
		for _, restarts := range []bool{false, true} {
			n := newNode(t)
			for step := range strings.SplitSeq("online:1:x exported,"+c.history, ",") {
				if restarts {
					n = start(t, n.path)
				}
				n.staged = c.want[1] == '0' // a node without volumes must keep the generation too
				if err := n.Apply(t.Context(), AllPools, answersWithLineage(step)); err != nil && !strings.Contains(err.Error(), "older copy") {
					t.Fatal(err)
				}
			}
			if _, oldest := n.Generations("tank"); fmt.Sprint(n.calls[len(n.calls)-1:], oldest) != c.want {
				t.Errorf("%s (restarts: %v): got the hosts %s and the generation %d, want %s", c.name, restarts, n.calls, oldest, c.want)
			}
		}
	}
}

func TestUpgradeAfterAPromotionKeepsTheStages(t *testing.T) {
	n := newNode(t)
	n.hear("<nil>", "down online:2")
	old := n.pins["tank"]
	old.Lineage = nil
	n.pins["tank"] = old
	err := n.Apply(t.Context(), AllPools, answersWithLineage("down online:2/1/1"))
	if current, oldest := n.Generations("tank"); err != nil || current != 1 || oldest != 0 {
		t.Errorf("got the generations %d and %d: %v", current, oldest, err)
	}
}

func TestNodeWithoutVolumesCatchesUp(t *testing.T) {
	for history, want := range map[string]string{
		"online:1 exported, down online:2/0/1":                      hostB,
		"online:1 exported, online:1:y/0/0 online:2/0/1":            hostB,
		"online:1 exported, down online:2/0/1, online:1:y/0/0 down": "older copy",
		"online:1:x/0/2 exported, down online:2/0/1":                "older copy",
		"online:7 exported, down online:2/0/1":                      "older copy",
	} {
		t.Run(history, func(t *testing.T) {
			n := newNode(t)
			n.staged = false
			for step := range strings.SplitSeq(history, ",") {
				if err := n.Apply(t.Context(), "tank", answersWithLineage(step)); err != nil && !strings.Contains(err.Error(), want) {
					t.Fatal(err)
				}
			}
			n.wantLocation(hostA, want)
		})
	}
}

func TestHostsOfAnotherPoolChangeNothing(t *testing.T) {
	n := newNode(t)
	n.hear("<nil>", "online exported")
	n.hear("older copy", "down online:2")
	before := string(n.saved)
	if err := n.Apply(t.Context(), "other", answersWithLineage("down online:2/1/1")); err != nil || string(n.saved) != before {
		t.Errorf("got %v and the table %s, want %s", err, n.saved, before)
	}
}
