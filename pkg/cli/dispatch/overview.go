package dispatch

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch/overview"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup/detached"
	"github.com/tarn-csi/tarn/pkg/status"
)

// These types are in package overview, because the kubectl plugin cannot import this package.
type (
	// Overview is the output of `tarn status`.
	Overview = overview.Overview
	// Problem is a problem in an Overview.
	Problem = overview.Problem
	// HostRow is a host in an Overview.
	HostRow = overview.HostRow
	// PoolRow is a pool in an Overview.
	PoolRow = overview.PoolRow
	// Protection has the totals of an Overview.
	Protection = overview.Protection
)

// CountProtection returns the totals for a list of volumes.
func CountProtection(list []api.Volume) (p Protection) {
	for _, v := range list {
		if v.Ephemeral || v.WaitsFor != "" {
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
	o := Overview{Problems: ProblemRows("", ofRouter), Pools: []PoolRow{}}
	limited, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	summaries, errs := each(f.Hosts, func(h *Host) (status.Summary, error) {
		// A pool that is suspended or draining is not served, but its host has its state and its problems.
		impaired := slices.DeleteFunc(without(h.Pools, h.AbsentPools), func(pool string) bool { return f.unserved[pool] == nil })
		return call(limited, h, api.GetSummary, slices.Concat(h.Served, impaired), nil)
	})
	pools := map[string]PoolRow{}
	for i, h := range f.Hosts {
		o.Hosts = append(o.Hosts, HostRow{Name: h.Name, Version: h.Version, Error: report.ErrorText(errs[i]), Targets: h.Targets, Restores: restoreRows(h.Restores)})
		o.Problems = append(o.Problems, ProblemRows(h.Name, summaries[i].Problems)...)
		for _, p := range summaries[i].Pools {
			pools[p.Name] = PoolRow{
				Name: p.Name, Host: h.Name, State: p.State, UsedBytes: p.UsedBytes, AvailableBytes: p.AvailableBytes, Volumes: p.Count, InTrash: p.Trash.Volumes,
			}
		}
	}
	for _, name := range f.Pools {
		o.Pools = append(o.Pools, cmp.Or(pools[name], PoolRow{Name: name}))
	}
	slices.SortStableFunc(o.Problems, func(a, b Problem) int { return cmp.Compare(a.Severity, b.Severity) })
	volumes, unread := f.Volumes(ctx)
	o.Claims, o.Replacements = CountProtection(volumes), waitingReplacements(volumes)
	return o, errors.Join(append(slices.DeleteFunc(errs, func(err error) bool { return errors.Is(unread, err) }), unread)...)
}

func waitingReplacements(list []api.Volume) (rows []overview.Replacement) {
	for _, v := range list {
		if v.WaitsFor == "" {
			continue
		}
		row := overview.Replacement{Volume: v.WaitsFor, Copy: v.ID}
		if i := slices.IndexFunc(list, func(live api.Volume) bool { return live.ID == v.WaitsFor }); i >= 0 {
			row.Claim = list[i].Owner.String()
		}
		rows = append(rows, row)
	}
	return rows
}

// ProblemRows returns the problems of one daemon for an Overview. The result is never nil.
func ProblemRows(host string, list []status.Problem) []Problem {
	rows := []Problem{}
	for _, p := range list {
		rows = append(rows, Problem{Host: host, Severity: p.Severity.Label(), Reason: string(p.Reason), Summary: p.Summary, Message: p.Text()})
	}
	return rows
}

func restoreRows(list []detached.State) (rows []overview.Restore) {
	for _, r := range list {
		rows = append(rows, overview.Restore{Command: r.Key, Began: r.Began, Ended: r.Ended, Progress: overview.Progress(r.Progress)})
	}
	return rows
}
