package monitoring

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// maxSummaryTroubles limits the unhealthy volumes in a Summary.
const maxSummaryTroubles = 10

// Summary is a storage host's part of a router's status page. Its size does not depend on the number of
// volumes. Summary, Search and Matches pass between versions as JSON, so their fields must keep their names.
type Summary struct {
	Version      string
	Problems     []problem
	Pools        []PoolSummary
	Exports      []exportCounts
	Replicas     []report.Replica
	Troubles     []report.Volume
	MoreTroubles int
}

// PoolSummary is a pool without its list of volumes.
type PoolSummary struct {
	poolView
	// Err and Unlisted replace the errors of report.Pool, which JSON cannot hold.
	Err, Unlisted string
}

// Summarize returns the summary of a storage host.
func (s Sources) Summarize() Summary {
	v := s.view()
	v.Storage.keepWorst(maxSummaryTroubles)
	sum := Summary{Version: s.Version, Problems: v.Problems, Exports: v.Storage.Exports, MoreTroubles: v.Storage.MoreTroubles}
	for _, p := range v.Storage.Pools {
		p.Volumes, p.Trash.Recent = nil, nil
		sum.Pools = append(sum.Pools, PoolSummary{p, report.ErrorText(p.Err), report.ErrorText(p.Unlisted)})
	}
	for _, t := range v.Storage.Troubles {
		t.PublishedTo, t.Clients = nil, nil
		sum.Troubles = append(sum.Troubles, t)
	}
	for _, r := range v.Replicas {
		if r.Role == report.RoleActive {
			sum.Replicas = append(sum.Replicas, r.Replica)
		}
	}
	return sum
}

// Search selects the range From to To of the volumes that match Query. To is exclusive.
type Search struct {
	Query    string
	From, To int
}

// Matches is the result of a Search.
type Matches struct {
	// Count includes the volumes outside the range.
	Count int
	Rows  []volumeRow
	// UsageErr is the reason why some space and I/O is missing, or "".
	UsageErr string
}

// Search returns a storage host's rows for the status page of a router.
func (s Sources) Search(ctx context.Context, q Search) (Matches, error) {
	matching := matchingVolumes(s.LastReconcile(), q.Query)
	m := Matches{Count: len(matching)}
	if q.To = min(q.To, len(matching)); q.From >= q.To {
		return m, nil
	}
	usage, err := s.Rates(ctx, minPeriod)
	m.Rows, m.UsageErr = newRows(matching[q.From:q.To], usage), report.ErrorText(usage.Err)
	return m, err
}
