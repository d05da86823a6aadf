package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// measure runs all workloads on each column in turn. Each round starts with another column.
func (p *pair) measure(ctx context.Context, o options, protocol string, delay time.Duration, columns []column) (t table, err error) {
	if delay > 0 {
		columns = slices.DeleteFunc(slices.Clone(columns), func(c column) bool { return c.name == local })
		if err := p.node.do(ctx, "add_delay", fmt.Sprint(delay.Microseconds(), "us")); err != nil {
			return t, err
		}
		defer func() { err = errors.Join(err, p.node.do(ctx, "remove_delay")) }()
	}
	t = table{Protocol: protocol, Delay: delay.String()}
	var jobs []workload
	for _, w := range workloads {
		t.Rows = append(t.Rows, row{Workload: w.name, BytesPerSecond: map[string][]float64{}})
		jobs = append(jobs, workload{options: fmt.Sprintf("--runtime=%dms %s", o.runtime.Milliseconds(), w.options)})
	}
	for round := range o.rounds {
		for i := range columns {
			c := columns[(round+i)%len(columns)]
			if _, err := p.storage.output(ctx, "zpool", "sync"); err != nil {
				return t, err
			}
			transfers, err := c.fio(ctx, jobs...)
			if err != nil {
				return t, err
			}
			for n, r := range t.Rows {
				r.BytesPerSecond[c.name] = append(r.BytesPerSecond[c.name], transfers[n].BytesPerSecond)
			}
		}
	}
	return t, nil
}

// count returns the commands and round trips for each MiB of the sequential workloads.
func count(ctx context.Context, protocol string, columns []column) ([]cost, error) {
	var list []cost
	for _, w := range workloads {
		for _, c := range columns {
			if !w.counted || c.name != byDefault && c.name != tarn {
				continue
			}
			found, err := c.count(ctx, protocol, w)
			if err != nil {
				return nil, err
			}
			list = append(list, found)
		}
	}
	return list, nil
}

func (c column) count(ctx context.Context, protocol string, w workload) (cost, error) {
	commands, roundTrips, err := c.counters(ctx, protocol)
	if err != nil {
		return cost{}, err
	}
	transfers, err := c.fio(ctx, w)
	if err != nil {
		return cost{}, err
	}
	commandsAfter, roundTripsAfter, err := c.counters(ctx, protocol)
	mib := transfers[0].Bytes / (1 << 20)
	return cost{
		Protocol: protocol, Workload: w.name, Column: c.name,
		Commands: (commandsAfter - commands) / mib, RoundTrips: (roundTripsAfter - roundTrips) / mib,
	}, err
}

func (c column) counters(ctx context.Context, protocol string) (commands, roundTrips float64, err error) {
	out, err := c.guest.step(ctx, "count_"+protocol, c.volume)
	if err == nil {
		_, err = fmt.Sscan(out, &commands, &roundTrips)
	}
	return commands, roundTrips, err
}
