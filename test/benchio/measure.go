package main

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// measureColumn runs the missing workloads on a new volume. No other volume exists meanwhile.
func (b *bench) measureColumn(ctx context.Context, c column) error {
	missing := slices.DeleteFunc(slices.Clone(workloads), func(w workload) bool { return !b.needs(c.protocol, c.name, w.name) })
	if len(missing) == 0 {
		return nil
	}
	remove, err := c.mount(ctx, b.driver)
	if err != nil {
		return err
	}
	if err := show("prepare_volume", c.protocol); err != nil {
		return err
	}
	if err := fill(ctx); err != nil {
		return err
	}
	for _, w := range missing {
		f, err := b.measureWorkload(ctx, c.protocol, w)
		if err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
		if err := b.record(figureName(c.protocol, c.name, w.name), f); err != nil {
			return err
		}
	}
	return remove()
}

// measureWorkload counts the traffic in an extra first round, which also warms the storage host's cache.
func (b *bench) measureWorkload(ctx context.Context, protocol string, w workload) (f figure, err error) {
	rounds := []func(work func() error) error{func(work func() error) error { return f.countTraffic(protocol, work) }}
	for range b.rounds {
		rounds = append(rounds, f.addRound)
	}
	if b.profile {
		rounds = append(rounds, profile)
	}
	for _, measure := range rounds {
		work, err := w.prepare(ctx)
		if err != nil {
			return f, err
		}
		if err := flush(); err != nil {
			return f, err
		}
		if err := measure(work); err != nil {
			return f, err
		}
	}
	return f, nil
}

// flush stores earlier writes, which would otherwise be stored during a measurement.
func flush() error {
	if err := realhost.Run("sync", "--file-system", mountPoint); err != nil {
		return err
	}
	return realhost.Run("zpool", "sync")
}

func (f *figure) addRound(work func() error) error {
	n, err := countInstructions(work)
	f.Instructions = append(f.Instructions, n)
	return err
}

func (f *figure) countTraffic(protocol string, work func() error) error {
	out, err := observe("traffic", work, protocol)
	if err == nil {
		_, err = fmt.Sscan(out, &f.Commands, &f.RoundTrips, &f.Bytes)
	}
	return err
}

func profile(work func() error) error {
	out, err := observe("profile", work)
	fmt.Fprintln(os.Stderr, out)
	return err
}

// observe runs work between the steps begin_SUBJECT and end_SUBJECT, and returns the output of the last.
func observe(subject string, work func() error, args ...string) (string, error) {
	if err := do("begin_"+subject, args...); err != nil {
		return "", err
	}
	if err := work(); err != nil {
		return "", err
	}
	return step("end_"+subject, args...)
}

// show logs the output of a step.
func show(name string, args ...string) error {
	out, err := step(name, args...)
	fmt.Fprintln(os.Stderr, out)
	return err
}
