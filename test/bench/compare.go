package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// lifeCall is one RPC in the life of a volume.
type lifeCall struct {
	name string
	do   func(*claim, context.Context) error
	// onlyTarn marks a call that democratic-csi lacks, because it exports each volume to all clients
	// in CreateVolume.
	onlyTarn bool
}

var lifeCalls = []lifeCall{
	{"CreateVolume", (*claim).create, false},
	{"ControllerPublishVolume", (*claim).publish, true},
	{"NodeStageVolume", (*claim).stage, false},
	{"NodePublishVolume", (*claim).nodePublish, false},
	{"NodeUnpublishVolume", (*claim).nodeUnpublish, false},
	{"NodeUnstageVolume", (*claim).unstage, false},
	{"ControllerUnpublishVolume", (*claim).unpublish, true},
	{"CreateSnapshot", (*claim).snapshot, false},
	{"CreateVolume from a snapshot", (*claim).clone, false},
	{"ControllerExpandVolume", (*claim).expand, false},
	{"DeleteVolume of the clone", (*claim).deleteClone, false},
	{"DeleteSnapshot", (*claim).deleteSnapshot, false},
	{"DeleteVolume", (*claim).delete, false},
}

// wholeLife is the name of the sum of all calls for one volume.
const wholeLife = "life"

// timings holds the durations of a driver's calls by name.
type timings map[string][]time.Duration

// comparison is one line of the result. Other and Ratio are zero for a call that only Tarn has.
type comparison struct {
	Protocol string  `json:"protocol"`
	Call     string  `json:"call"`
	Tarn     float64 `json:"tarn_p50_ms"`
	Other    float64 `json:"other_p50_ms"`
	// Ratio is Other divided by Tarn, so Tarn is faster above 1.
	Ratio float64 `json:"ratio"`
}

// compare times the lives of volumes with Tarn and with democratic-csi, each on its own pool.
func compare(ctx context.Context, c config) error {
	if os.Getenv("TARN_GUEST") != "1" {
		return errors.New("democratic-csi exports its volumes to all clients: use `make compare`, which runs it in a guest without a network")
	}
	var rows []comparison
	if err := inPool(ctx, c, func(b *bench, _ *realdaemon.Daemon) (err error) {
		pool := realdaemon.Pool{Name: "other", Dir: b.dir}
		defer func() { err = errors.Join(err, destroyPool(pool, err != nil)) }()
		if err := pool.Up(ctx); err != nil {
			return err
		}
		for _, protocol := range c.protocols {
			if err := withDemocratic(ctx, c.other, pool, protocol, func(other *driver) error {
				ours, theirs, err := b.liveInTurn(ctx, other, protocol)
				if err == nil {
					rows = append(rows, comparisons(protocol, ours, theirs)...)
				}
				return err
			}); err != nil {
				return fmt.Errorf("%s: %w", protocol, err)
			}
		}
		return nil
	}); err != nil {
		return err
	}
	fmt.Print("\n", markdown(rows))
	return writeJSON(c.out, rows)
}

// liveInTurn alternates between the lives of Tarn's volumes and those of the other driver's.
func (b *bench) liveInTurn(ctx context.Context, other *driver, protocol string) (ours, theirs timings, err error) {
	times := map[*driver]timings{b.tarn: {}, other: {}}
	names := map[*driver]string{b.tarn: "tarn", other: "democratic-csi"}
	for round := range b.lives + 1 {
		for _, d := range inTurn(round, b.tarn, other) {
			c := d.claim(b.dir, protocol, fmt.Sprintf("%s-%s-%d", names[d], protocol, round))
			took, err := live(ctx, c, d == b.tarn)
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", c.name, err)
			}
			fmt.Printf("the calls for %s took %.1f s\n", c.name, took[wholeLife].Seconds())
			if round == 0 {
				continue // the first life only warms up caches, Node.js and the emulator
			}
			for name, duration := range took {
				times[d][name] = append(times[d][name], duration)
			}
		}
	}
	return times[b.tarn], times[other], nil
}

// live makes all calls for one volume and returns their durations.
func live(ctx context.Context, c *claim, isTarn bool) (map[string]time.Duration, error) {
	took := map[string]time.Duration{}
	for _, call := range lifeCalls {
		if call.onlyTarn && !isTarn {
			continue
		}
		if err := settle(ctx); err != nil {
			return nil, err
		}
		start := time.Now()
		err := call.do(c, ctx)
		took[call.name] = time.Since(start)
		took[wholeLife] += took[call.name]
		if err == nil && call.name == "NodePublishVolume" {
			err = c.checkMounted()
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", call.name, err)
		}
	}
	return took, nil
}

// comparisons returns the medians of each call, and then those of a whole life.
func comparisons(protocol string, ours, theirs timings) []comparison {
	of := func(call string) comparison {
		c := comparison{Protocol: protocol, Call: call, Tarn: percentile(ours[call], 50)}
		if len(theirs[call]) > 0 {
			c.Other = percentile(theirs[call], 50)
			c.Ratio = c.Other / c.Tarn
		}
		return c
	}
	var rows []comparison
	for _, call := range lifeCalls {
		rows = append(rows, of(call.name))
	}
	return append(rows, of(wholeLife))
}

// markdown formats the result as a table.
func markdown(rows []comparison) string {
	var table strings.Builder
	table.WriteString("| Protocol | Call | Tarn (ms) | democratic-csi (ms) | Ratio |\n|---|---|---|---|---|\n")
	for _, r := range rows {
		other := "no such call |"
		if r.Other > 0 {
			other = fmt.Sprintf("%.0f | %.2f", r.Other, r.Ratio)
		}
		fmt.Fprintf(&table, "| %s | %s | %.0f | %s |\n", r.Protocol, r.Call, r.Tarn, other)
	}
	return table.String()
}
