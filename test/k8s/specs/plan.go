package specs

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// exclusions lists the specs that never run. The first match gives the reason.
var exclusions = []struct {
	match  *regexp.Regexp
	reason string
}{
	{regexp.MustCompile(`\[Disruptive\]`), "`[Disruptive]`: the specs need SSH, systemd or crictl on the nodes"},
	{regexp.MustCompile(`\] \S+-(stress|performance) `), "Stress and performance: the nodes are emulated"},
	{regexp.MustCompile(`\[Feature:SELinux\]`), "`seLinuxMount`: the nodes have no SELinux"},
	{regexp.MustCompile(`with any volume data source`), "Volume populators: the specs need two more images from a registry"},
	{
		regexp.MustCompile(`^iscsi \[Testpattern: Dynamic PV \((filesystem volmode|ext4|xfs)\)\] .* the single volume from pods on different node`),
		"ReadWriteMany for ext4 and XFS: Tarn offers it only for NFS and raw block",
	},
}

// exclusion returns why the spec never runs, or "".
func (s Spec) exclusion() string {
	for _, e := range exclusions {
		if e.match.MatchString(s.String()) {
			return e.reason
		}
	}
	return ""
}

// A Need is what a spec requires of the cluster.
type Need int

// The needs of specs.
const (
	OneNode  Need = iota // the storage host is the only node, as inline volumes require
	TwoNodes             // pods run on different nodes
	Alone                // no other spec runs, and the chart has other values
)

// Need returns what the spec requires of the cluster.
func (s Spec) Need() Need {
	switch {
	case strings.Contains(s.Name, "[Serial]"), s.Group() == "capacity":
		return Alone
	case strings.Contains(s.Name, " on different node"):
		return TwoNodes
	}
	return OneNode
}

// Part returns one of several shares of the specs that are not excluded. The name "3/10" means the third of ten.
// Similar specs are dealt out in turn, so that the shares take similar times.
func Part(all []Spec, name string) ([]Spec, error) {
	before, after, _ := strings.Cut(name, "/")
	number, numberErr := strconv.Atoi(before)
	count, countErr := strconv.Atoi(after)
	if numberErr != nil || countErr != nil || number < 1 || number > count {
		return nil, fmt.Errorf("%q is no part: write 3/10 for the third of ten", name)
	}
	list := slices.DeleteFunc(slices.Clone(all), func(s Spec) bool { return s.exclusion() != "" })
	slices.SortFunc(list, func(a, b Spec) int {
		return cmp.Or(cmp.Compare(a.Need(), b.Need()), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Group(), b.Group()), cmp.Compare(a.Name, b.Name))
	})
	var part []Spec
	for i := number - 1; i < len(list); i += count {
		part = append(part, list[i])
	}
	return part, nil
}

// Pending returns the specs that have neither passed nor skipped themselves, in the order in which they should run. Groups and
// protocols take turns, so that a short run covers all of them. Specs that have failed come last.
func Pending(all []Spec, results map[Spec]Result) []Spec {
	list := slices.DeleteFunc(slices.Clone(all), func(s Spec) bool {
		return s.exclusion() != "" || results[s].State == Passed || results[s].State == Skipped
	})
	slices.SortFunc(list, func(a, b Spec) int {
		return cmp.Or(cmp.Compare(a.hash(), b.hash()), cmp.Compare(a.Protocol, b.Protocol))
	})
	turn, taken := map[Spec]int{}, map[string]int{}
	for _, s := range list {
		turn[s] = taken[s.Protocol+" "+s.Group()]
		taken[s.Protocol+" "+s.Group()]++
	}
	slices.SortStableFunc(list, func(a, b Spec) int {
		return cmp.Or(cmp.Compare(results[a].Failures, results[b].Failures), cmp.Compare(turn[a], turn[b]))
	})
	return list
}
