package main

import (
	"context"
	"errors"
	"fmt"
	"log/syslog"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/app"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/ha"
	"github.com/tarn-csi/tarn/pkg/ha/agent"
	"github.com/tarn-csi/tarn/pkg/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/ha/fence"
	"github.com/tarn-csi/tarn/pkg/ha/pacemaker"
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
		hook("fence-peer SELF PEER VOLUMES", "Wait until this host may write without the other", 3, fencePeer),
		hook("unfence-peer SELF PEER VOLUMES", "Allow the other host to take over again", 3, func(c *cobra.Command, args []string) error {
			return runHandler(c, args, unfenceTimeout, fence.Handler.Unfence)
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

func localAgent(c *cobra.Command) agent.Agent {
	return agent.Agent{Execute: run.New(quiet.Logger()).Run, Root: os.DirFS("/"), ArrivalLock: ha.ArrivalLock, Log: func(event string) { logEvent(c, event) }}
}

func runAgent(c *cobra.Command, args []string) error {
	host := localAgent(c)
	connect := func(file string) (agent.Daemon, error) {
		cfg := config.Default()
		if err := cfg.Read(file); err != nil {
			return nil, err
		}
		if err := cfg.Complete(); err != nil {
			return nil, err
		}
		socket, err := app.AdminSocket(cfg)
		return app.PoolClient{Socket: socket, Progress: host.Log}, err
	}
	if status := agent.Run(c.Context(), args[0], os.Getenv, host, connect, c.OutOrStdout(), c.ErrOrStderr()); status != 0 {
		return exitCode(status)
	}
	return nil
}

func fencePeer(c *cobra.Command, args []string) error {
	if err := runHandler(c, args, fenceTimeout, fence.Handler.Fence); err != nil {
		logEvent(c, "this host does not continue alone: "+err.Error())
		return err
	}
	logEvent(c, "this host continues alone; the copy on "+args[1]+" is marked as stale")
	return exitCode(fence.PeerIsOutdated)
}

func runHandler(c *cobra.Command, args []string, timeout time.Duration, handle func(fence.Handler, context.Context) error) error {
	volumes, err := strconv.ParseUint(args[2], 10, 8)
	if err != nil || volumes == 0 {
		return fmt.Errorf("the number of volumes is %q: run `tarn ha setup` again", args[2])
	}
	h := fence.Handler{
		Self: args[0], Peer: args[1], Pacemaker: pacemaker.Client{Runner: run.New(quiet.Logger())},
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
