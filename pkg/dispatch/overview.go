package dispatch

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/backup/detached"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/dispatch/hostapi"
	"github.com/tarn-csi/tarn/pkg/status"
)

// Overview is the output of `tarn status`. Its JSON fields must stay compatible.
type Overview struct {
	// Problems is sorted with the worst first.
	Problems []Problem  `json:"problems"`
	Hosts    []HostRow  `json:"hosts"`
	Pools    []PoolRow  `json:"pools"`
	Claims   Protection `json:"claims"`
}

// Problem is a status.Problem of a host, or of the router if Host is empty.
type Problem struct {
	Host     string `json:"host,omitempty"`
	Severity string `json:"severity"`
	Reason   string `json:"reason"`
	Summary  string `json:"summary"`
	Message  string `json:"message"`
}

// HostRow describes a host.
type HostRow struct {
	Name     string           `json:"name"`
	Version  string           `json:"version,omitempty"`
	Error    string           `json:"error,omitempty"`
	Targets  []string         `json:"targets,omitempty"`
	Restores []detached.State `json:"restores,omitempty"`
}

// PoolRow describes a pool. It has only Name if the pool's host has not answered.
type PoolRow struct {
	Name           string `json:"name"`
	Host           string `json:"host,omitempty"`
	State          string `json:"state,omitempty"`
	UsedBytes      int64  `json:"usedBytes"`
	AvailableBytes int64  `json:"availableBytes"`
	Volumes        int    `json:"volumes"`
	InTrash        int    `json:"inTrash"`
}

// Protection counts the volumes by the copies that exist. A schedule that has yet to run does not count, and
// neither does an ephemeral volume.
type Protection struct {
	Total         int `json:"total"`
	WithSnapshots int `json:"withSnapshots"`
	WithBackup    int `json:"withBackup"`
	WithStandby   int `json:"withStandby"`
}

// CountProtection returns the totals for a list of volumes.
func CountProtection(list []hostapi.Volume) (p Protection) {
	for _, v := range list {
		if v.Ephemeral {
			continue
		}
		p.Total++
		if v.LastSnapshot != nil {
			p.WithSnapshots++
		}
		if !v.Backup.Last.IsZero() {
			p.WithBackup++
		}
		if !v.StandbyTime.IsZero() {
			p.WithStandby++
		}
	}
	return p
}

// Overview adds the state of all hosts to a router's own problems. The error names what it lacks.
func (f *Fleet) Overview(ctx context.Context, ofRouter []status.Problem) (Overview, error) {
	o := Overview{Problems: []Problem{}, Pools: []PoolRow{}}
	o.addProblems("", ofRouter)
	limited, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	summaries, errs := each(f.Hosts, func(h *Host) (status.Summary, error) {
		// A pool that is suspended or draining is not served, but its host has its state and its problems.
		impaired := slices.DeleteFunc(without(h.Pools, h.AbsentPools), func(pool string) bool { return f.unserved[pool] == nil })
		return call(limited, h, hostapi.GetSummary, slices.Concat(h.Served, impaired), nil)
	})
	pools := map[string]PoolRow{}
	for i, h := range f.Hosts {
		o.Hosts = append(o.Hosts, HostRow{h.Name, h.Version, report.ErrorText(errs[i]), h.Targets, h.Restores})
		o.addProblems(h.Name, summaries[i].Problems)
		for _, p := range summaries[i].Pools {
			pools[p.Name] = PoolRow{p.Name, h.Name, p.State, p.UsedBytes, p.AvailableBytes, p.Count, p.Trash.Volumes}
		}
	}
	for _, name := range f.Pools {
		o.Pools = append(o.Pools, cmp.Or(pools[name], PoolRow{Name: name}))
	}
	slices.SortStableFunc(o.Problems, func(a, b Problem) int { return cmp.Compare(a.Severity, b.Severity) })
	volumes, unread := f.Volumes(ctx)
	o.Claims = CountProtection(volumes)
	return o, errors.Join(append(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(unread, err) }), unread)...)
}

func (o *Overview) addProblems(host string, list []status.Problem) {
	for _, p := range list {
		o.Problems = append(o.Problems, Problem{host, p.Severity.Label(), string(p.Reason), p.Summary, p.Text()})
	}
}
