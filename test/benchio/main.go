// Command benchio compares Tarn's volumes with default settings, with hand tuning and with each other.
// It counts the instructions of one emulated guest, which is both storage host and node, so the load of
// the real machine does not matter. Run it with `make bench-io`. docs/development/testing.md describes the method.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"

	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/volume"
)

type options struct {
	only                    string
	rounds, volumes         int
	output                  string
	repeat, report, profile bool
}

func main() {
	var o options
	pflag.StringVar(&o.only, "only", "", "regular expression for the figures to measure, such as nvme/tarn/pgbench or staging")
	pflag.IntVar(&o.rounds, "rounds", 3, "number of measured runs for each figure")
	pflag.IntVar(&o.volumes, "volumes", 100, "number of volumes whose memory is measured")
	pflag.StringVar(&o.output, "output", "build/bench-io.json", "file for the results, from which a run resumes")
	pflag.BoolVar(&o.repeat, "repeat", false, "replace figures that the file already has")
	pflag.BoolVar(&o.report, "report", false, "only print the file's tables, which needs no guest")
	pflag.BoolVar(&o.profile, "profile", false, "print the threads that spend each workload's instructions")
	pflag.Parse()
	if err := run(context.Background(), o); err != nil {
		fmt.Fprintln(os.Stderr, "benchio:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	b, err := newBench(o)
	if err != nil {
		return err
	}
	if !o.report {
		if err := b.measureAll(ctx); err != nil {
			return err
		}
	}
	fmt.Print(b.results.format())
	return errors.Join(b.results.checkControls(), b.results.checkLocal())
}

// bench is one run. It does not clean up after an error, because its guest is temporary.
type bench struct {
	options
	selected *regexp.Regexp
	results  results
	driver   *driver
}

func newBench(o options) (b *bench, err error) {
	if o.rounds < 1 || o.volumes < 1 {
		return nil, errors.New("--rounds and --volumes must be positive")
	}
	b = &bench{options: o}
	if b.selected, err = regexp.Compile(o.only); err != nil {
		return nil, err
	}
	b.results, err = loadResults(o.output)
	return b, err
}

// needs reports whether this run must measure any of the rows.
func (b *bench) needs(protocol, column string, rows ...string) bool {
	return slices.ContainsFunc(rows, func(row string) bool {
		name := figureName(protocol, column, row)
		_, isDone := b.results[name]
		return b.selected.MatchString(name) && (b.repeat || !isDone)
	})
}

func (b *bench) record(name string, f figure) error {
	fmt.Fprintf(os.Stderr, "%s: %+v\n", name, f)
	b.results[name] = f
	return b.results.save(b.output)
}

func (b *bench) measureAll(ctx context.Context) (err error) {
	if os.Getenv("TARN_GUEST") != "1" {
		return errors.New("this machine is not a guest: use `make bench-io`")
	}
	if err := do("start"); err != nil {
		return err
	}
	if b.driver, err = startDriver(ctx); err != nil {
		return err
	}
	defer b.driver.daemon.Kill()
	for _, c := range columns {
		if err := b.measureColumn(ctx, c); err != nil {
			return fmt.Errorf("%s/%s: %w", c.protocol, c.name, err)
		}
	}
	for _, protocol := range slices.Concat(volume.Protocols(), localKinds) {
		if err := b.measureStaging(ctx, protocol); err != nil {
			return fmt.Errorf("%s: %w", protocol, err)
		}
	}
	for _, protocol := range volume.Disk.Protocols() {
		if err := b.measureMemory(ctx, protocol); err != nil {
			return fmt.Errorf("%s: %w", protocol, err)
		}
	}
	return nil
}
