package monitoring

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
)

// maxSummaryTroubles limits the unhealthy volumes in a Summary.
const maxSummaryTroubles = 10

// Summarize returns the summary of a storage host.
func (s Sources) Summarize() status.Summary {
	v := s.view()
	v.Storage.keepWorst(maxSummaryTroubles)
	sum := status.Summary{Version: s.Version, Problems: v.Problems, Exports: v.Storage.Exports, MoreTroubles: v.Storage.MoreTroubles}
	for _, p := range v.Storage.Pools {
		sum.Pools = append(sum.Pools, p.PoolSummary)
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
	Query string `json:"Query"`
	From  int    `json:"From"`
	To    int    `json:"To"`
}

// Matches is the result of a Search. Both pass between hosts and routers of any version.
type Matches struct {
	// Count includes the volumes outside the range.
	Count int         `json:"Count"`
	Rows  []volumeRow `json:"Rows"`
	// UsageErr is the reason why some space and I/O is missing, or "".
	UsageErr string `json:"UsageErr"`
}

type volumeRow struct {
	report.Volume
	Nodes     []string `json:"Nodes"`
	MoreNodes int      `json:"MoreNodes"`
	Severity  string   `json:"Severity"`
	// Usage is nil if the volume is newer than the listing of its space.
	Usage       *report.VolumeUsage `json:"Usage"`
	HasCounters bool                `json:"HasCounters"`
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
