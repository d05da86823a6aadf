package monitoring

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
)

// Fleet is a router's view of its storage hosts at one time.
type Fleet struct {
	// Time is zero before the first poll.
	Time  time.Time
	Hosts []FleetHost
	Pools []FleetPool
	// IsLeader is true in the router that exports the metrics of the hosts and sends their events.
	IsLeader bool
}

// FleetHost is one storage host of a router.
type FleetHost struct {
	// Server is the address of the host's directory.
	Server, Name string
	// Err is set if the host does not answer. The following fields are empty then.
	Err error
	Summary
	Metrics Families
}

// FleetPool is the location of one pool of a router.
type FleetPool struct {
	Name   string
	Status directory.Status
	// Err explains every status but directory.Located. KeyErr is set if the pool has the wrong master key.
	Err, KeyErr error
	// Unbound names the volumes that have had a placement Lease without a PersistentVolume for an hour.
	Unbound []string
}

// UnboundAdvice is the remedy for FleetPool.Unbound.
const UnboundAdvice = "check whether a claim still waits, or the volume was retained on purpose; otherwise the volume has leaked"

func (l *problemList) addFleet(f Fleet) {
	for _, h := range f.Hosts {
		if h.Err != nil {
			l.add(bad, "host "+h.Name+" does not answer", h.Err)
		}
		for _, p := range h.Problems {
			p.Summary = h.Name + ": " + p.Summary
			*l = append(*l, p)
		}
	}
	for _, p := range f.Pools {
		switch {
		case p.Status == directory.Conflict:
			l.add(bad, "pool "+p.Name+" claimed twice", p.Err)
		case p.Err != nil:
			l.add(bad, "pool "+p.Name+" not served", p.Err)
		case p.KeyErr != nil:
			l.add(bad, "pool "+p.Name+" has another key", p.KeyErr)
		}
		if len(p.Unbound) > 0 {
			l.add(fair, count(len(p.Unbound), "volume")+" of pool "+p.Name+" without a PersistentVolume", errors.New(report.JoinNames(p.Unbound)))
		}
	}
}

// storage adds up the summaries of the hosts.
func (f Fleet) storage() *storageView {
	s := &storageView{Reconcile: report.Reconcile{Ended: f.Time}}
	exports := map[string]exportCounts{}
	for _, h := range f.Hosts {
		for _, sum := range h.Pools {
			p := sum.poolView
			p.Host, p.Err, p.Unlisted = h.Name, report.TextError(sum.Err), report.TextError(sum.Unlisted)
			s.Pools, s.All = append(s.Pools, p), s.All+p.Count
		}
		for _, e := range h.Exports {
			t := exports[e.Protocol]
			exports[e.Protocol] = exportCounts{e.Protocol, t.Volumes + e.Volumes, t.Published + e.Published, t.Exported + e.Exported, t.Sessions + e.Sessions, t.Leftover + e.Leftover}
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
func (s Sources) searchFleet(ctx context.Context, f Fleet, into *storageView, page string) {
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
