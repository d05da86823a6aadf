package check

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/fitness"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
	"github.com/tarn-csi/tarn/pkg/status"
)

const repeatSetup = "run `tarn ha setup` again"

// cluster returns the cluster of a storage host with high availability, or nil. failoverProbes
// reports a description that cannot be read.
func (c *Checker) cluster() *ha.Cluster {
	if !c.cfg.HasMovablePools() {
		return nil
	}
	cluster, _ := ha.Read(c.host.path(ha.File))
	return cluster
}

// nfsStandsBy reports whether the NFS server is stopped on purpose, because the other host is active.
func (c *Checker) nfsStandsBy() bool {
	cluster := c.cluster()
	return cluster != nil && cluster.ManagesNFS(c.cfg) && !ha.HasPool(os.DirFS(c.host.root), cluster.Pool)
}

// failoverProbes returns the checks for high availability. Without its file, there are none.
func (c *Checker) failoverProbes() []probe {
	if !c.cfg.HasMovablePools() {
		return nil
	}
	cluster, err := ha.Read(c.host.path(ha.File))
	if err != nil {
		return []probe{c.simpleProbe("ha", func() Finding { return fail("ha", "correct the file", "%v", err) })}
	}
	if cluster == nil {
		return nil
	}
	list := []probe{
		{"ha cluster", func(ctx context.Context, add func(...Finding)) { c.pacemaker(ctx, cluster, add) }},
		{"ha witness", func(ctx context.Context, add func(...Finding)) { add(c.witness(ctx, cluster)) }},
		c.simpleProbe("ha boot", func() Finding { return c.bootImport(cluster.Pool) }),
		{"ha keys", func(ctx context.Context, add func(...Finding)) { add(c.independentKeys(ctx, cluster.Pool)) }},
	}
	if !cluster.SharedDisks {
		list = append(list,
			probe{"ha replication", func(ctx context.Context, add func(...Finding)) { add(c.replication(ctx, cluster)) }},
			c.simpleProbe("ha caches", func() Finding { return c.caches(cluster) }),
			c.simpleProbe("ha copies", func() Finding { return c.copies(cluster) }))
	}
	return list
}

func (c *Checker) output(ctx context.Context, tool string, args ...string) (string, error) {
	out, err := c.run.Run(ctx, run.Cmd{Tool: tool, Args: args})
	return string(out), err
}

// pacemaker checks that Pacemaker fences, and that it can run the pool on both hosts.
func (c *Checker) pacemaker(ctx context.Context, cluster *ha.Cluster, add func(...Finding)) {
	const what = "ha cluster"
	client := pacemaker.Client{Runner: c.run}
	state, err := client.Status(ctx)
	var properties map[string]string
	if err == nil {
		properties, err = client.Properties(ctx)
	}
	if err != nil {
		add(fail(what, "systemctl start pacemaker", "%v", err))
		return
	}
	described := fitness.Describe(cluster, state)
	if r := described.ExaminePacemaker(); r.Reason != "" {
		add(ofProblem(r.Problem, described.Members[0].Obstacle != "" && described.Members[1].Obstacle != ""))
	} else {
		add(ok(what, "both hosts can serve the pool"))
	}
	selfFence := duration(properties["stonith-watchdog-timeout"], time.Second, 0)
	described.Fencing.HasWatchdog = selfFence > 0
	add(c.fencing(cluster, described.Fencing))
	if selfFence > 0 {
		add(c.timeoutOrder(ctx, selfFence, duration(properties["stonith-timeout"], time.Second, time.Minute)))
	}
}

func (c *Checker) fencing(cluster *ha.Cluster, f status.Fencing) Finding {
	const what = "ha fencing"
	identity, _ := c.host.read("sys/class/watchdog/watchdog0/identity") // not all kernels have this file
	switch options, devices := f.ExamineOptions(), f.ExamineDevices(); {
	case options.Reason != "":
		return ofProblem(options.Problem, true)
	case f.HasWatchdog && len(c.host.processes("sbd")) == 0:
		return fail(what, "see `systemctl status sbd`", "Pacemaker relies on the watchdog, but SBD does not run")
	case devices.Reason != "":
		return ofProblem(devices.Problem, !f.HasWatchdog)
	case f.HasDevice:
		return ok(what, "by a fence device")
	case cluster.SharedDisks && ha.IsVirtual(os.DirFS(c.host.root)):
		return warn(what, ha.PauseAdvice, ha.PauseRisk)
	case cluster.Watchdog == ha.Softdog || identity == "Software Watchdog":
		return warn(what, "use the hardware's watchdog, or the hypervisor's fence device", "by softdog, which cannot reset a host whose kernel hangs")
	}
	return ok(what, "by the watchdog")
}

// duration parses a timeout of Pacemaker, corosync or SBD. A bare number counts units.
func duration(text string, unit, byDefault time.Duration) time.Duration {
	if n, isNumber := input.Int(text); isNumber {
		return time.Duration(n) * unit
	}
	if d, valid := input.Duration(strings.Replace(text, "min", "m", 1)); valid {
		return d
	}
	return byDefault
}

// find returns the first group of the last match, or "".
func find(pattern, text string) string {
	all := regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(text, -1)
	if len(all) == 0 {
		return ""
	}
	return all[len(all)-1][1]
}

// timeoutOrder checks the order that ha.Timeouts explains. The defaults are those of each program.
func (c *Checker) timeoutOrder(ctx context.Context, selfFence, fence time.Duration) Finding {
	const what = "ha timeouts"
	corosync, err := c.output(ctx, "corosync-cmapctl", "quorum.device")
	if err != nil {
		return fail(what, "systemctl start corosync", "%v", err)
	}
	sbd, err := c.host.read("etc/sysconfig/sbd")
	if err != nil {
		sbd, err = c.host.read("etc/default/sbd")
	}
	if err != nil {
		return fail(what, repeatSetup, "%v", err)
	}
	order := []struct {
		name  string
		value time.Duration
	}{
		{"the witness's timeout", duration(find(`^quorum.device.timeout \S+ = (\d+)`, corosync), time.Millisecond, 10*time.Second)},
		{"its sync_timeout", duration(find(`^quorum.device.sync_timeout \S+ = (\d+)`, corosync), time.Millisecond, 30*time.Second)},
		{"SBD_WATCHDOG_TIMEOUT", duration(find(`^SBD_WATCHDOG_TIMEOUT="?(\d+)`, sbd), time.Second, 5*time.Second)},
		{"stonith-watchdog-timeout", selfFence},
		{"stonith-timeout", fence},
	}
	var list []string
	for i, t := range order {
		if list = append(list, fmt.Sprintf("%s (%s)", t.name, t.value)); i > 0 && t.value <= order[i-1].value {
			return fail(what, repeatSetup, "%s must be longer than %s", list[i], list[i-1])
		}
	}
	return ok(what, "ascending: %s", strings.Join(list, ", "))
}

// witness checks that the cluster has a third vote.
func (c *Checker) witness(ctx context.Context, cluster *ha.Cluster) Finding {
	r := fitness.ReadVotes(ctx, pacemaker.Client{Runner: c.run}, cluster).Examine()
	if r.Reason != "" {
		return ofProblem(r.Problem, r.Reason == status.WitnessLost)
	}
	return ok(r.Subject, "%s gives the third vote", cluster.Witness)
}
