// Command benchio measures the I/O of volumes with fio, between a storage host and a node that are
// virtual machines. It compares Tarn's volumes with default settings, with hand tuning and with
// the pool itself. Run it with `make bench-io`. docs/development/testing.md describes the method.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/pflag"
)

type options struct {
	protocols []string
	delays    []time.Duration
	rounds    int
	runtime   time.Duration
	output    string
}

func main() {
	var o options
	pflag.StringSliceVar(&o.protocols, "protocols", []string{"iscsi", "nfs"}, "protocols to measure")
	pflag.DurationSliceVar(&o.delays, "delays", []time.Duration{0, time.Millisecond}, "delays to add to each round trip")
	pflag.IntVar(&o.rounds, "rounds", 5, "number of times that each column runs each workload")
	pflag.DurationVar(&o.runtime, "runtime", 700*time.Millisecond, "time limit of one workload")
	pflag.StringVar(&o.output, "output", "build/bench-io.json", "file for the results of all rounds")
	pflag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "benchio:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) (err error) {
	if o.rounds < 1 || o.runtime < time.Millisecond || slices.ContainsFunc(o.protocols, func(p string) bool { return handTuning[p].sysfs == nil }) {
		return errors.New("the protocols must be iscsi or nfs, and the rounds and the runtime must be positive")
	}
	p, err := newPair(ctx)
	defer func() { err = errors.Join(err, p.stop(ctx)) }()
	if err != nil {
		return err
	}
	var all results
	for _, protocol := range o.protocols {
		columns, err := p.columns(ctx, protocol)
		if err != nil {
			return err
		}
		counts, err := count(ctx, protocol, columns)
		if err != nil {
			return err
		}
		all.Counts = append(all.Counts, counts...)
		fmt.Println(formatCounts(counts))
		for _, delay := range o.delays {
			t, err := p.measure(ctx, o, protocol, delay, columns)
			if err != nil {
				return err
			}
			all.Tables = append(all.Tables, t)
			fmt.Println(t.format())
		}
	}
	text, err := json.MarshalIndent(all, "", "  ")
	return errors.Join(err, os.MkdirAll(filepath.Dir(o.output), 0o755), os.WriteFile(o.output, text, 0o644))
}
