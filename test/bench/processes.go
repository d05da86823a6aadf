package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// count holds the processes that a call starts in bin/tarn and in an earlier program.
type count struct {
	Name    string `json:"name"`
	Current int    `json:"current"`
	Earlier int    `json:"earlier"`
}

// countBeside is like beside without the times, so it needs no control and no quiet machine.
func countBeside(ctx context.Context, c config) error {
	var rows []count
	err := inPool(ctx, c, func(b *bench, first *realdaemon.Daemon) error {
		first.Kill() // it has created the master key
		return b.withContenders(ctx, c.reconcile, nil, func(all contenders) error {
			for _, protocol := range c.protocols {
				current, err := all[0].countCalls(ctx, protocol)
				if err != nil {
					return err
				}
				earlier, err := all[1].countCalls(ctx, protocol)
				if err != nil {
					return err
				}
				for n, call := range besideCalls {
					rows = append(rows, count{protocol + " " + call.name, current[n], earlier[n]})
				}
			}
			return nil
		})
	})
	fmt.Print("| Call | Processes | Earlier processes |\n|---|---|---|\n")
	for _, r := range rows {
		if fmt.Printf("| %s | %d | %d |\n", r.Name, r.Current, r.Earlier); r.Current > r.Earlier {
			err = errors.Join(err, fmt.Errorf("%s starts %d processes instead of %d", r.Name, r.Current, r.Earlier))
		}
	}
	return errors.Join(err, writeJSON(c.out, rows))
}

// countCalls returns the processes of besideCalls in a second life, because the first one also prepares the host.
func (c *contender) countCalls(ctx context.Context, protocol string) ([]int, error) {
	counts := make([]int, len(besideCalls))
	for life := range 2 {
		volume := c.claim(protocol, life)
		for n, call := range besideCalls {
			took, err := c.timeCall(ctx, call, volume)
			if err != nil {
				return nil, fmt.Errorf("%s of %s: %w", call.name, volume.name, err)
			}
			counts[n] = took.processes
		}
	}
	return counts, nil
}
