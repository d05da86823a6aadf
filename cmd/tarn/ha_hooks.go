package main

import (
	"context"
	"errors"
	"fmt"
	"log/syslog"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/agent"
	"github.com/tarn-csi/tarn/pkg/protect/ha/blockers"
	"github.com/tarn-csi/tarn/pkg/protect/ha/diskagent"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/fencepeer"
	"github.com/tarn-csi/tarn/pkg/protect/ha/handover"
	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
	"github.com/tarn-csi/tarn/pkg/protect/ha/writecache"
)

const (
	// fenceTimeout leaves a person time to confirm a fencing that has failed. I/O stays suspended after it.
	fenceTimeout   = 24 * time.Hour
	unfenceTimeout = time.Minute
)

// haHooks returns the hidden commands that Pacemaker, DRBD and systemd run. The files of `tarn ha setup`
// name them, so their arguments must stay the same.
func haHooks() []*cobra.Command {
	hook := func(use, short string, args int, run func(*cobra.Command, []string) error) *cobra.Command {
		return &cobra.Command{Use: use, Short: short, Hidden: true, Args: cobra.ExactArgs(args), RunE: run}
	}
	return []*cobra.Command{
		hook("agent ACTION", "Run an action of the resource agent ocf:tarn:pool", 1, runAgent),
		hook("disk-agent ACTION", "Run an action of the resource agent ocf:tarn:disks", 1, runDiskAgent),
		hook("disable-caches DISKS", "Turn off the write caches of some disks", 1, func(c *cobra.Command, args []string) error {
			cacheKeeper(c, args[0]).Once()
			return nil
		}),
		hook("watch-caches DISKS", "Keep the write caches of some disks off", 1, func(c *cobra.Command, args []string) error {
			cacheKeeper(c, args[0]).Run(c.Context())
			return nil
		}),
		hook("fence-peer SELF PEER VOLUMES", "Wait until this host may write without the other", 3, fencePeer),
		hook("unfence-peer SELF PEER VOLUMES", "Allow the other host to take over again", 3, func(c *cobra.Command, args []string) error {
			return runHandler(c, args, unfenceTimeout, fencepeer.Handler.Unfence)
		}),
		hook("start-nfsd SCOPE", "Start the NFS server so that clients can reclaim their locks", 1, func(c *cobra.Command, args []string) error {
			return run.WithHostName(args[0], func() error { return localAgent(c).StartNFSThreads(c.Context()) })
		}),
		hook("await-uptime DURATION", "Wait until this host has run for some time", 1, awaitUptime),
	}
}

// logEvent writes to the system log, because Pacemaker and DRBD discard most output of their hooks.
func logEvent(c *cobra.Command, event string) {
	w, err := syslog.New(syslog.LOG_DAEMON|syslog.LOG_NOTICE, "tarn-ha")
	if err == nil {
		err = errors.Join(w.Notice(event), w.Close())
	}
	if err != nil {
		c.PrintErrln(event)
	}
}

func cacheKeeper(c *cobra.Command, disks string) *writecache.Keeper {
	return &writecache.Keeper{Disks: strings.Split(disks, ","), Disable: writecache.Disable, Log: func(event string) { logEvent(c, event) }}
}

func localAgent(c *cobra.Command) agent.Agent {
	return agent.Agent{
		Execute: run.New(quiet.Logger()).Run, Root: os.DirFS("/"), ArrivalLock: ha.ArrivalLock, HungFile: lock.HostDir + "/ha-hung",
		Release: blockers.Release, Log: func(event string) { logEvent(c, event) },
	}
}

func runAction(c *cobra.Command, action string, run func(context.Context, ocf.Call) int) error {
	if status := run(c.Context(), ocf.Call{Action: action, Getenv: os.Getenv, Stdout: c.OutOrStdout(), Stderr: c.ErrOrStderr()}); status != ocf.Success {
		return exitCode(status)
	}
	return nil
}

func runAgent(c *cobra.Command, args []string) error {
	name, err := os.Hostname()
	if err != nil {
		return err
	}
	host := localAgent(c)
	host.Successor = handover.Judge{Host: name, Pacemaker: localPacemaker(), CheckStandby: func(ctx context.Context) error {
		if view, err := localView(); err == nil {
			return view.CheckStandby(ctx)
		}
		return nil // in a cluster that the user manages, Pacemaker alone decides
	}}
	return runAction(c, args[0], func(ctx context.Context, call ocf.Call) int {
		return agent.Run(ctx, call, host, func(file string) agent.Daemon { return client.Pool{ConfigFile: file, Progress: host.Log} })
	})
}

func runDiskAgent(c *cobra.Command, args []string) error {
	host := localAgent(c)
	return runAction(c, args[0], diskagent.Agent{Execute: host.Execute, Root: host.Root, Remove: os.Remove, Log: host.Log}.Run)
}

func fencePeer(c *cobra.Command, args []string) error {
	if err := runHandler(c, args, fenceTimeout, fencepeer.Handler.Fence); err != nil {
		logEvent(c, "this host does not continue alone: "+err.Error())
		if errors.Is(err, fencepeer.ErrReplaced) { // an orderly reboot would wait for the suspended pool
			return errors.Join(err, os.WriteFile("/proc/sysrq-trigger", []byte("b"), 0))
		}
		return err
	}
	logEvent(c, "this host continues alone; the copy on "+args[1]+" is marked as stale")
	return exitCode(fencepeer.PeerIsOutdated)
}

func runHandler(c *cobra.Command, args []string, timeout time.Duration, handle func(fencepeer.Handler, context.Context) error) error {
	volumes, err := strconv.ParseUint(args[2], 10, 8)
	if err != nil || volumes == 0 {
		return fmt.Errorf("the number of volumes is %q: run `tarn ha setup` again", args[2])
	}
	h := fencepeer.Handler{
		Self: args[0], Peer: args[1], Pacemaker: localPacemaker(),
		Disks:   func() (drbd.Resource, error) { return drbd.Read(os.DirFS("/"), int(volumes)) },
		Waiting: func(reason error) { logEvent(c, "I/O waits: "+reason.Error()) },
	}
	ctx, cancel := context.WithTimeout(c.Context(), timeout)
	defer cancel()
	return lock.Hold(ctx, lock.HostDir+"/ha-fence.lock", func(ctx context.Context) error { return handle(h, ctx) })
}

func awaitUptime(c *cobra.Command, args []string) error {
	wanted, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	var uptime unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime); err != nil {
		return err
	}
	retry.Sleep(c.Context(), wanted-time.Duration(uptime.Nano()))
	return c.Context().Err()
}
