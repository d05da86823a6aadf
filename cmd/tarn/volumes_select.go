package main

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// volumeSelection holds the filters and the order of `tarn volumes`. An empty filter matches all volumes.
type volumeSelection struct {
	Node, Namespace string
	Problems        bool
	Sort            string
}

// entryOrders maps each value of --sort to its comparison. Names sort in ascending order, and
// sizes and counts in descending order.
var entryOrders = map[string]func(a, b report.Entry) int{
	"volume":         func(a, b report.Entry) int { return cmp.Compare(a.ID, b.ID) },
	"owner":          func(a, b report.Entry) int { return cmp.Compare(a.Owner.String(), b.Owner.String()) },
	"protocol":       func(a, b report.Entry) int { return cmp.Compare(a.Protocol, b.Protocol) },
	"node":           func(a, b report.Entry) int { return slices.Compare(a.Nodes(), b.Nodes()) },
	"size":           func(a, b report.Entry) int { return cmp.Compare(b.SizeBytes, a.SizeBytes) },
	"used":           func(a, b report.Entry) int { return cmp.Compare(b.UsedBytes, a.UsedBytes) },
	"data":           func(a, b report.Entry) int { return cmp.Compare(b.DataBytes, a.DataBytes) },
	"reserved":       func(a, b report.Entry) int { return cmp.Compare(b.ReservedBytes, a.ReservedBytes) },
	"snapshot-space": func(a, b report.Entry) int { return cmp.Compare(b.SnapshotBytes, a.SnapshotBytes) },
	"snapshots": func(a, b report.Entry) int {
		return cmp.Compare(b.Snapshots+b.ForeignSnapshots, a.Snapshots+a.ForeignSnapshots)
	},
}

var orderSynonyms = map[string]string{"": "volume", "name": "volume", "id": "volume", "namespace": "owner", "claim": "owner"}

// compile validates s, and returns a function that filters and sorts a list in place.
func (s volumeSelection) compile() (func([]report.Entry) []report.Entry, error) {
	word := input.Word(s.Sort)
	order := entryOrders[cmp.Or(orderSynonyms[word], word)]
	if order == nil {
		return nil, fault.New(fault.Invalid, "--sort is %q; it must be one of %s", s.Sort, strings.Join(slices.Sorted(maps.Keys(entryOrders)), ", "))
	}
	return func(list []report.Entry) []report.Entry {
		list = slices.DeleteFunc(list, func(e report.Entry) bool { return !s.matches(e) })
		slices.SortStableFunc(list, order)
		return list
	}, nil
}

func (s volumeSelection) matches(e report.Entry) bool {
	node, _, _ := strings.Cut(strings.TrimSpace(s.Node), "@")
	stored, err := volume.NodeName(node)
	isNode := func(name string) bool { return strings.EqualFold(name, node) || err == nil && name == stored }
	hasProblem := len(e.Conditions) > 0 || e.Export != report.ExportOpen && e.Export != report.ExportNone
	return (node == "" || slices.ContainsFunc(e.Nodes(), isNode)) &&
		(s.Namespace == "" || input.Word(s.Namespace) == input.Word(e.Owner.Namespace)) &&
		(!s.Problems || hasProblem)
}
