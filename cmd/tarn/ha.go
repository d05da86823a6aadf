package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/hasetup"
	"github.com/tarn-csi/tarn/pkg/cli/hastatus"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/blockers"
	"github.com/tarn-csi/tarn/pkg/protect/ha/lastgood"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
)

func haCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "ha",
		Short: "Keep a pool available with two storage hosts and a witness",
		Long: `Keep a pool available when a storage host fails. DRBD replicates its disks, and
Pacemaker moves it to the other host. The list of hosts describes the pair.`,
		Example: "  tarn ha setup\n  tarn ha status",
	}
	c.AddCommand(haSetupCommand(), haStatusCommand(), haMoveCommand(), haVerifyCommand())
	c.AddCommand(haHooks()...)
	return c
}

// readCluster returns the last working description if the file has a typo. The status warns of that.
func readCluster() (*ha.Cluster, error) {
	if cluster, _ := (lastgood.Files{}).Cluster(); cluster != nil {
		return cluster, nil
	}
	cluster, err := ha.Read(ha.File)
	if err == nil && cluster == nil {
		err = fmt.Errorf("%s does not exist: set up a pair as docs/high-availability.md shows", ha.File)
	}
	return cluster, err
}

func haSetupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "setup",
		Short: "Configure this host as half of a failover pair",
		Long: `Configure DRBD, corosync, fencing, Pacemaker and Tarn from the list of hosts. Start
the witness, and run the command on the first host and then on the second. Repeat
it to apply a changed list.

The command lists its steps and asks before it starts. It is safe to repeat, and
refuses a disk that holds data.`,
		Example: "  tarn ha setup --dry-run\n  tarn ha setup",
		Args:    cobra.NoArgs,
	}
	var o hasetup.Options
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "print the steps and change nothing")
	c.Flags().BoolVar(&o.SplitDisks, "split-disks", false, "give each disk of an older, stopped cluster its own DRBD resource")
	yes := c.Flags().BoolP("yes", "y", false, help.Flag("yes"))
	c.RunE = func(c *cobra.Command, _ []string) error {
		o.Confirm = func(ctx context.Context) error {
			if *yes {
				return nil
			}
			if c.PrintErr(`Type "yes" to take these steps: `); !input.ReadsYes(ctx, c.InOrStdin()) {
				return errors.New("nothing was changed: answer yes, or pass --yes")
			}
			return nil
		}
		return hasetup.Run(c.Context(), o, run.New(quiet.Logger()), c.OutOrStdout())
	}
	return c
}

func localView() (hastatus.View, error) {
	cluster, err := readCluster()
	if err != nil {
		return hastatus.View{}, err
	}
	host, err := os.Hostname()
	return hastatus.View{
		Cluster: cluster, Host: host, Root: os.DirFS("/"), Pacemaker: localPacemaker(), Directories: client.QueryPair, Blockers: blockers.Find,
	}, err
}

func localPacemaker() pacemaker.Client { return pacemaker.Client{Runner: run.New(quiet.Logger())} }

func haStatusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show which host is active, and whether the other can take over",
		Long: `Show which host serves the pool, and the state of both copies. The exit status is 1
unless the pool is served and the other host can take over.`,
		Example: `  tarn ha status

  # Wait until it is safe to reboot a host
  tarn ha status --wait`,
		Args: cobra.NoArgs,
	}
	wait := c.Flags().Bool("wait", false, "wait until the other host can take over")
	timeout := c.Flags().Duration("timeout", 7*24*time.Hour, "how long --wait waits; copying a large disk takes many hours")
	out := bindOutput(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		view, err := localView()
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(c.Context(), *timeout)
		defer cancel()
		read := view.Status
		if *wait {
			read = view.Await
		}
		status, err := read(ctx)
		if err != nil {
			return err
		}
		printWarnings(c, status.Warnings...)
		if err := printAs(out, status, hastatus.Print); err != nil || status.Problem == "" {
			return err
		}
		return exitCode(1)
	}
	return c
}

func haMoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "move",
		Short: "Make the other host active",
		Long: `Make Pacemaker move the pool to the other host, and wait until that host serves it.
The I/O of the pods pauses meanwhile. The command works on either host.

It first checks that the other host has a current copy, ZFS, a daemon, its keys and
its vote. On the active host, it also refuses while a process there uses the pool.`,
		Example: "  tarn ha move",
		Args:    cobra.NoArgs,
	}
	timeout := c.Flags().Duration("timeout", 30*time.Minute, "how long to wait for the other host")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *timeout < time.Second {
			return errors.New("--timeout must be at least a second, such as 30m")
		}
		view, err := localView()
		if err != nil {
			return err
		}
		to, err := view.Move(c.Context(), *timeout, func(warnings []string) { printWarnings(c, warnings...) })
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "Pool %s is served by %s.\n", view.Cluster.Pool, to)
		return err
	}
	return c
}
