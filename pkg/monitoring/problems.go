package monitoring

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// problem is one reason why the header of the status page is not green.
type problem struct {
	// Level is the style of the badge.
	Level, Summary string
	// Detail is empty if a section of the page has the details.
	Detail string
}

// The levels of problems. Their alphabetical order is the order of their severity.
const (
	bad  = "bad"
	fair = "fair"
)

type problemList []problem

func (l *problemList) add(level, summary string, detail error) {
	p := problem{Level: level, Summary: summary}
	if detail != nil {
		p.Detail = detail.Error()
	}
	*l = append(*l, p)
}

// addCount adds a problem such as "2 volumes degraded", unless n is 0.
func (l *problemList) addCount(level string, n int, noun, state string) {
	if n > 0 {
		l.add(level, count(n, noun)+" "+state, nil)
	}
}

// problems returns everything that is wrong, worst first. Within a level, causes precede their effects.
func (s Sources) problems(v pageView) []problem {
	var l problemList
	if err := s.Stuck(); err != nil {
		l.add(bad, "stuck", err)
	}
	if err := s.Ready(); err != nil {
		l.add(bad, "not ready", err)
	}
	l.addReplicas(v.Replicas)
	if v.Failover != nil {
		l.addFailover(v.Failover)
	}
	if v.Fleet != nil {
		l.addFleet(*v.Fleet)
	} else if v.Storage != nil {
		l.addStorage(v.Storage)
	}
	if s.Locations != nil {
		l.addLocations(s.Locations(), v.Sweeps.Direct)
	}
	if v.Sweeps != nil {
		l.addCount(bad, v.Sweeps.Lost, "iSCSI session", "lost")
	}
	l.addCount(bad, v.Overdue, "operation", "overdue")
	if s.CSIDriver != nil {
		for _, f := range s.CSIDriver() {
			if !f.IsCompatible() {
				l.add(fair, "CSIDriver differs", fmt.Errorf("%s is %s, but must be %s", f.Name, f.Has, f.Needs))
			}
		}
	}
	slices.SortStableFunc(l, func(a, b problem) int { return cmp.Compare(a.Level, b.Level) })
	return l
}

func (l *problemList) addStorage(s *storageView) {
	explained := false
	volumes := map[volume.Severity]int{}
	for _, p := range s.Pools {
		switch {
		case p.Err != nil:
			l.add(bad, "pool "+p.Name+" unavailable", nil)
		case p.State != "ONLINE":
			l.add(fair, "pool "+p.Name+" degraded", nil)
		}
		if p.Err == nil && p.Unlisted != nil {
			l.add(fair, "pool "+p.Name+" not listed", nil)
		}
		if p.Err == nil && p.Level == "full" {
			l.add(fair, fmt.Sprintf("pool %s %.0f %% full", p.Name, p.Percent), nil)
		}
		explained = explained || p.Err != nil || p.Unlisted != nil
		for _, v := range p.Volumes {
			volumes[worstSeverity(v)]++
		}
	}
	if s.Err != nil && !explained {
		l.add(fair, "last check failed", s.Err)
	}
	for _, k := range s.KMS {
		if k.Err != nil {
			l.add(fair, "KMS "+k.Name+" unhealthy", nil)
		}
	}
	l.addCount(bad, volumes[volume.Inaccessible], "volume", "inaccessible")
	l.addCount(fair, volumes[volume.Degraded], "volume", "degraded")
	for _, e := range s.Exports {
		l.addCount(bad, e.Published-e.Exported, e.Protocol+" export", "missing or incomplete")
		l.addCount(fair, e.Leftover, e.Protocol+" export", "left over")
	}
}

// addLocations adds the pools whose host is in doubt. used has a key for each pool with staged volumes.
func (l *problemList) addLocations(all directory.Locations, used map[string]int) {
	var found problemList
	for key, location := range all {
		_, isUsed := used[key.Pool]
		p := problem{Level: bad, Detail: location.Reason}
		switch {
		case location.Status == directory.Conflict:
			p.Summary = "pool " + key.Pool + " claimed twice"
		case location.Status == directory.Nowhere:
			p.Summary = "pool " + key.Pool + " not served"
		case location.Status == directory.Unknown && isUsed:
			p.Level, p.Summary = fair, "pool "+key.Pool+" not reported"
		default:
			continue
		}
		found = append(found, p)
	}
	slices.SortFunc(found, func(a, b problem) int {
		return cmp.Or(cmp.Compare(a.Summary, b.Summary), cmp.Compare(a.Detail, b.Detail))
	})
	*l = append(*l, slices.CompactFunc(found, func(a, b problem) bool { return a.Summary == b.Summary })...) // one for all protocols
}
