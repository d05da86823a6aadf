package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// cost is one measurement of a call or an idle minute.
type cost struct {
	took      time.Duration
	processes int
}

// median holds the median costs of one daemon.
type median struct {
	Millis    float64 `json:"p50_ms"`
	Processes int     `json:"processes"`
}

// change compares this program with an earlier one. Control is a second daemon of the earlier program.
type change struct {
	Name    string `json:"name"`
	Current median `json:"current"`
	Earlier median `json:"earlier"`
	Control median `json:"control"`
}

func changeOf(name string, costs [3][]cost) change {
	return change{name, medianOf(costs[0]), medianOf(costs[1]), medianOf(costs[2])}
}

func medianOf(costs []cost) median {
	var times []time.Duration
	var counts []int
	for _, c := range costs {
		times, counts = append(times, c.took), append(counts, c.processes)
	}
	slices.Sort(counts)
	return median{percentile(times, 50), counts[(len(counts)-1)/2]}
}

// ratio relates this program's time to the mean of the two others.
func (c change) ratio() float64 { return 2 * c.Current.Millis / (c.Earlier.Millis + c.Control.Millis) }

// spread returns the factor between the two daemons of the earlier program, which is at least 1.
func (c change) spread() float64 {
	return max(c.Earlier.Millis, c.Control.Millis) / min(c.Earlier.Millis, c.Control.Millis)
}

// regressions names each row that has more processes, or is slower by more than the largest spread of any row.
func regressions(rows []change) (err error) {
	spread := 1.0
	for _, r := range rows {
		spread = max(spread, r.spread())
	}
	for _, r := range rows {
		if before := max(r.Earlier.Processes, r.Control.Processes); r.Current.Processes > before {
			err = errors.Join(err, fmt.Errorf("%s starts %d processes instead of %d", r.Name, r.Current.Processes, before))
		}
		if r.ratio() > spread {
			err = errors.Join(err, fmt.Errorf("%s takes %.2f times as long, and the spread is %.2f", r.Name, r.ratio(), spread))
		}
	}
	return err
}

func changeTable(rows []change) string {
	var table strings.Builder
	table.WriteString("| Call | Time (ms) | Ratio | Spread | Processes | Earlier processes |\n|---|---|---|---|---|---|\n")
	for _, r := range rows {
		fmt.Fprintf(&table, "| %s | %.1f | %.2f | %.2f | %d | %d |\n", r.Name, r.Current.Millis, r.ratio(), r.spread(), r.Current.Processes, r.Earlier.Processes)
	}
	return table.String()
}
