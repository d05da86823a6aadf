package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// besideCalls adds the periodic calls of an orchestrator, a pod's restart and a full copy to the life of a volume.
var besideCalls = slices.Concat(lifeCalls[:4], []lifeCall{
	{name: "NodeGetVolumeStats", do: (*claim).stats},
	{name: "ListVolumes", do: (*claim).list},
	{name: "GetCapacity", do: (*claim).capacity},
}, lifeCalls[4:6], []lifeCall{
	{name: "NodeStageVolume again", do: (*claim).stage},
	{name: "NodeUnstageVolume again", do: (*claim).unstage},
}, lifeCalls[6:8], []lifeCall{
	{name: "CreateVolume by a full copy", do: (*claim).fullCopy},
	{name: "DeleteVolume of the copy", do: (*claim).deleteClone},
}, lifeCalls[8:])

// idleMounts is the number of mounted volumes of each idle daemon.
const idleMounts = 6

// contender is a daemon with default settings and its own parent.
type contender struct {
	*realdaemon.Daemon
	children *realdaemon.Children
	// name is also the instance. All names have the same length.
	name string
}

// contenders holds bin/tarn, and then two daemons of the earlier program.
type contenders [3]*contender

// beside compares bin/tarn with an earlier program, and that program with itself.
func beside(ctx context.Context, c config) error {
	var rows []change
	if err := inPool(ctx, c, func(b *bench, first *realdaemon.Daemon) error {
		first.Kill() // it has created the master key
		for _, protocol := range c.protocols {
			calls, err := b.compareCalls(ctx, protocol)
			if err != nil {
				return fmt.Errorf("%s: %w", protocol, err)
			}
			rows = append(rows, calls...)
		}
		return b.withContenders(ctx, c.idle.minute, nil, func(all contenders) error {
			idle, err := all.timeIdling(ctx, c.idle)
			rows = append(rows, idle)
			return err
		})
	}); err != nil {
		return err
	}
	fmt.Print(changeTable(rows))
	return errors.Join(writeJSON(c.out, rows), regressions(rows))
}

// compareCalls times single calls without Go's garbage collector, and then whole lives with it.
// Every life allocates the same amount, so a collection can hit the same call of one program each time.
func (b *bench) compareCalls(ctx context.Context, protocol string) (rows []change, err error) {
	var costs [][3][]cost
	measure := func(repeats map[string]int, env ...string) error {
		return b.withContenders(ctx, b.reconcile, env, func(all contenders) (err error) {
			costs, err = all.timeCalls(ctx, protocol, b.lives, repeats)
			return err
		})
	}
	// NodeGetVolumeStats is so short that noise from the host distorts it, so it needs more samples.
	if err := measure(map[string]int{"NodeGetVolumeStats": 10}, "GOGC=off"); err != nil {
		return nil, err
	}
	for n, call := range besideCalls {
		rows = append(rows, changeOf(protocol+" "+call.name, costs[n], fastest))
	}
	if err := measure(nil); err != nil {
		return nil, err
	}
	return append(rows, changeOf(protocol+" whole life", wholeLives(costs), mean)), nil
}

func (b *bench) withContenders(ctx context.Context, reconcile time.Duration, env []string, use func(contenders) error) (err error) {
	var all contenders
	for i, program := range []string{"", b.earlier, b.earlier} {
		name := fmt.Sprint("side-", i)
		c := &contender{name: name, Daemon: &realdaemon.Daemon{Binary: program, Env: env, Dir: filepath.Join(b.dir, name), Pool: "p=" + b.parent + "-" + name,
			Args: []string{"--instance", name, "--log-level", "info", "--reconcile-interval", reconcile.String(),
				"--master-key-file", filepath.Join(b.dir, "state", "master.key")}}}
		if err := zfs(ctx, "create", "-p", b.parent+"-"+name); err != nil {
			return err
		}
		defer c.Kill()
		if err := c.Start(ctx); err != nil {
			return fmt.Errorf("%w: %s", err, c.Log())
		}
		if c.children, err = realdaemon.WatchChildren(c.PID()); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, c.children.Close()) }()
		all[i] = c
	}
	return use(all)
}

func (c *contender) claim(protocol string, number int) *claim {
	return newDriver(c.Conn()).claim(c.Dir, protocol, fmt.Sprintf("%s-%s-%d", c.name, protocol, number))
}

// started returns the number of the daemon's new descendants since the last call.
func (c *contender) started(ctx context.Context) (int, error) {
	direct, others, err := c.children.Take(ctx)
	return len(direct) + len(others), err
}

// timeCalls lets the daemons take turns of one life, in changing order. The first life only warms up.
// repeats holds the number of additional samples of a call.
func (all contenders) timeCalls(ctx context.Context, protocol string, lives int, repeats map[string]int) ([][3][]cost, error) {
	costs := make([][len(all)][]cost, len(besideCalls))
	for life := range lives + 1 {
		for turn := range all {
			i := (life + turn) % len(all)
			volume := all[i].claim(protocol, life)
			for n, call := range besideCalls {
				for range 1 + repeats[call.name] {
					took, err := all[i].timeCall(ctx, call, volume)
					if err != nil {
						return nil, fmt.Errorf("%s of %s: %w", call.name, volume.name, err)
					}
					if life > 0 {
						costs[n][i] = append(costs[n][i], took)
					}
				}
			}
		}
		fmt.Printf("%s: %d of %d lives\n", protocol, life, lives)
	}
	return costs, nil
}

func (c *contender) timeCall(ctx context.Context, call lifeCall, volume *claim) (cost, error) {
	if err := settle(ctx); err != nil {
		return cost{}, err
	}
	if _, err := c.started(ctx); err != nil {
		return cost{}, err
	}
	start := time.Now()
	err := call.do(volume, ctx)
	took := time.Since(start)
	processes, countErr := c.started(ctx)
	return cost{took, processes}, errors.Join(err, countErr)
}

// timeIdling measures the CPU time of all daemons during the same minutes.
func (all contenders) timeIdling(ctx context.Context, idle idleConfig) (row change, err error) {
	for _, c := range all {
		for i := range idleMounts {
			v := c.claim(protocolOf(i), i)
			if err := inOrder(ctx, v.create, v.publish, v.stage, v.nodePublish); err != nil {
				return row, err
			}
			defer func() { err = errors.Join(err, inOrder(ctx, v.nodeUnpublish, v.unstage, v.unpublish, v.delete)) }()
		}
	}
	var costs [len(all)][]cost
	var before [len(all)]time.Duration
	const warmUp = 2 // these reconciles list the new volumes
	// An idle Go program collects garbage every two minutes (forcegcperiod in runtime/proc.go), so the number must be even.
	minutes := idle.minutes + idle.minutes%2
	for minute := range warmUp + minutes {
		select {
		case <-time.After(idle.minute):
		case <-ctx.Done():
			return row, ctx.Err()
		}
		for i, c := range all {
			total, cpuErr := cpuTime(c.PID())
			processes, err := c.started(ctx)
			if err = errors.Join(err, cpuErr); err != nil {
				return row, err
			}
			if minute >= warmUp {
				costs[i] = append(costs[i], cost{total - before[i], processes})
			}
			before[i] = total
		}
	}
	return changeOf("idle minute", costs, mean), nil
}
