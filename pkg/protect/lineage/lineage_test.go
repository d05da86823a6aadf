package lineage

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// parse reads "UUID PLACE CLUSTER OPTION...". The volume has been chosen once, after a search.
func parse(text string) reassign.Candidate {
	words := strings.Fields(text)
	c := reassign.Candidate{UUID: words[0], Place: record.Place(words[1]), Choice: record.Choice{Number: 1, Cluster: words[2], IsInformed: true}}
	c.Assignment.Cluster, c.Choice.Replaces = words[2], map[string]uint64{}
	for _, option := range words[3:] {
		key, value, _ := strings.Cut(option, "=")
		map[string]func(){
			"replaces":    func() { c.Choice.Replaces[value] = 1 },
			"continues":   func() { c.Choice.Continues = []string{value} },
			"number":      func() { c.Choice.Number, _ = strconv.ParseUint(value, 10, 64) },
			"uninformed":  func() { c.Choice.IsInformed = false },
			"unrecorded":  func() { c.Choice = record.Choice{} },
			"unused":      func() { c.Choice, c.Restored.IsUnused = record.Choice{}, true },
			"clusterless": func() { c.Assignment.Cluster = "" },
			"anonymous":   func() { c.Assignment.Cluster, c.Choice.Cluster = "", "" },
			"recovered":   func() { c.Assignment.Cluster = "here" },
			"standing":    func() { c.Backup.Standing = reassign.Standing(value) },
		}[key]()
	}
	return c
}

func summary(d Decision) string {
	var words []string
	for _, c := range d.Last {
		words = append(words, c.UUID+":"+string(c.Place))
	}
	for _, l := range d.Losers {
		words = append(words, l.UUID+":"+string(l.Rule))
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

func TestRules(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for _, c := range []struct{ name, volumes, want string }{
		{"no data", "", ""},
		{"the best place", "a backup here, a trash here", "a:trash"},
		{"data without a record", "a backup old unrecorded", "a:backup"},
		{"another name", "a backup other standing=foreign", "a:OtherInstallation"},
		{"another name replaces nothing", "a backup old, b backup other standing=foreign replaces=a continues=old", "a:backup b:OtherInstallation"},
		{"an unused copy", "a backup here, b pool here unused", "a:backup b:UnusedCopy"},
		{"a copy that was used after its backup", "b backup here unused, b pool here", "b:pool"},
		{"this cluster has chosen", "a trash here, b backup other", "a:trash b:OtherCluster"},
		{"this cluster has started without a search", "a pool here uninformed, b backup other", "a:pool b:backup"},
		{"the other cluster lives beside this one", "a pool here uninformed, b backup other standing=concurrent", "a:pool b:OtherCluster"},
		{"an unknown cluster is no other one", "a backup here, b backup - unrecorded clusterless", "a:backup b:backup"},
		{"an unknown cluster's choice is not this one's", "a trash - anonymous, b pool old", "a:trash b:pool"},
		{"a recovery is no choice", "a pool old recovered, b trash other", "a:pool b:trash"},
		{"a recovered volume beside a living cluster", "a pool old recovered, b backup other standing=concurrent", "a:pool b:OtherCluster"},
		{"a replacement", "a pool here, b backup here replaces=a", "a:Replaced b:backup"},
		{"the way back", "a pool here number=2 replaces=b, b pool here replaces=a", "a:pool b:Replaced"},
		{"a delayed request", "a trash here number=2, b pool here replaces=a", "a:trash b:pool"},
		{"two that replace each other", "a pool here replaces=b, b pool here replaces=a", "a:pool b:pool"},
		{"a replacement that is lost", "a backup here, b lost here replaces=a", "a:Replaced b:lost"},
		{"a succession", "a backup first, b backup second replaces=a continues=first", "a:Replaced b:backup"},
		{"no backup succeeds a volume in a pool", "a pool first, b backup second replaces=a continues=first", "a:pool b:backup"},
		{"no succession", "a backup first, b backup second replaces=a", "a:backup b:backup"},
		{"nothing succeeds a living cluster", "a pool here uninformed, b backup drill replaces=a continues=here", "a:pool b:backup"},
	} {
		var list Volumes
		for text := range strings.FieldsFuncSeq(c.volumes, func(r rune) bool { return r == ',' }) {
			list = append(list, parse(text))
		}
		for range 10 { // neither the order nor any clock matters
			random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
			for i := range list {
				list[i].Time = time.Unix(random.Int64N(1e9), 0)
			}
			d := Decide(list, "here")
			if got := summary(d); got != c.want || slices.ContainsFunc(d.Losers, func(l Loser) bool { return l.Reason == "" }) {
				t.Errorf("%s: got %q with %+v, want %q", c.name, got, d.Losers, c.want)
				break
			}
		}
	}
}

func TestAnOriginLeavesItsOwnVolumesAndThoseOfThisCluster(t *testing.T) {
	list := Volumes{parse("a backup first"), parse("b backup second")}
	if got := summary(DecideFrom(list, "here", "second")); got != "b:backup" {
		t.Errorf("got %q", got)
	}
	if got := summary(DecideFrom(append(list, parse("c trash here")), "here", "second")); got != "b:OtherCluster c:trash" {
		t.Errorf("with a volume of this cluster, got %q", got)
	}
}
