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

// summary holds the costs of one daemon. Processes is the median.
type summary struct {
	Millis    float64 `json:"ms"`
	Processes int     `json:"processes"`
}

// change compares this program with an earlier one. Control is a second daemon of the earlier program.
type change struct {
	Name    string  `json:"name"`
	Current summary `json:"current"`
	Earlier summary `json:"earlier"`
	Control summary `json:"control"`
}

// statistic reduces the samples of a row to one duration.
type statistic func([]time.Duration) time.Duration

// fastest suits a single call, because other work in the guest can only add to its time.
func fastest(times []time.Duration) time.Duration { return slices.Min(times) }

// mean suits a whole life or minute, and includes the occasional costs that fastest leaves out.
func mean(times []time.Duration) time.Duration {
	var sum time.Duration
	for _, took := range times {
		sum += took
	}
	return sum / time.Duration(len(times))
}

func changeOf(name string, costs [3][]cost, reduce statistic) change {
	return change{name, summarize(costs[0], reduce), summarize(costs[1], reduce), summarize(costs[2], reduce)}
}

func summarize(costs []cost, reduce statistic) summary {
	var times []time.Duration
	var counts []int
	for _, c := range costs {
		times, counts = append(times, c.took), append(counts, c.processes)
	}
	slices.Sort(counts)
	return summary{float64(reduce(times)) / float64(time.Millisecond), counts[(len(counts)-1)/2]}
}

// wholeLives adds up the calls of each life. The indexes of calls are the call, the daemon and the life.
func wholeLives(calls [][3][]cost) (lives [3][]cost) {
	for daemon := range lives {
		lives[daemon] = make([]cost, len(calls[0][daemon]))
		for _, call := range calls {
			for life, c := range call[daemon] {
				lives[daemon][life].took += c.took
				lives[daemon][life].processes += c.processes
			}
		}
	}
	return lives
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
