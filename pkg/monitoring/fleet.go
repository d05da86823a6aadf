package monitoring

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
)

// fleetStorage adds up the summaries of the hosts.
func fleetStorage(f status.Fleet) *storageView {
	s := &storageView{Reconcile: report.Reconcile{Ended: f.Time}}
	exports := map[string]status.ExportCounts{}
	for _, h := range f.Hosts {
		for _, sum := range h.Pools {
			s.Pools, s.All = append(s.Pools, poolView{sum, h.Name}), s.All+sum.Count
		}
		for _, e := range h.Exports {
			exports[e.Protocol] = e.Plus(exports[e.Protocol])
		}
		s.Troubles, s.MoreTroubles = append(s.Troubles, h.Troubles...), s.MoreTroubles+h.MoreTroubles
	}
	for _, protocol := range slices.Sorted(maps.Keys(exports)) {
		s.Exports = append(s.Exports, exports[protocol])
	}
	s.keepWorst(maxTroubles)
	return s
}

// searchFleet fills in one page of the volumes of all hosts, in the order of the hosts. It counts the
// matches first, so that only the rows of that page are transferred.
func (s Sources) searchFleet(ctx context.Context, f status.Fleet, into *storageView, page string) {
	found, errs := make([]Matches, len(f.Hosts)), make([]error, len(f.Hosts))
	var all sync.WaitGroup
	search := func(i, from, to int) {
		all.Go(func() { found[i], errs[i] = s.SearchHost(ctx, f.Hosts[i].Server, Search{into.Query, from, to}) })
	}
	for i, h := range f.Hosts {
		if errs[i] = h.Err; h.Err == nil {
			search(i, 0, 0)
		}
	}
	all.Wait()
	total := 0
	for _, m := range found {
		total += m.Count
	}
	from, to := into.selectPage(total, page)
	for i, m := range found {
		if max(from, 0) < min(to, m.Count) {
			search(i, max(from, 0), min(to, m.Count))
		}
		from, to = from-m.Count, to-m.Count
	}
	all.Wait()
	for i, m := range found {
		into.Volumes, into.Usage.Err = append(into.Volumes, m.Rows...), errors.Join(into.Usage.Err, report.TextError(m.UsageErr))
		if errs[i] != nil {
			into.Silent = append(into.Silent, f.Hosts[i].Name)
		}
	}
}
