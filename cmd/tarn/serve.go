package main

import (
	"context"
	"errors"
	"os"
	"os/signal"

	"github.com/go-logr/logr/funcr"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
	"k8s.io/klog/v2"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon"
	"github.com/tarn-csi/tarn/pkg/protect/ha/lastgood"
)

func serveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "serve",
		Short: "Run the driver",
		Long: `Run the driver and serve CSI requests on a Unix socket until SIGINT or SIGTERM.

Use --mode controller on the storage host and --mode node on each node. The
default, --mode all, runs both in one process.`,
		Example: `  tarn serve --config /etc/tarn/tarn.yaml

  # Run on a single machine and create volumes under the dataset tank/csi
  tarn serve --pool tank=tank/csi --address 192.0.2.10`,
		Args: cobra.NoArgs,
	}
	flags := config.Bind(c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		file := c.Flags().Lookup("config").Value.String()
		hasFallback := c.Flags().Changed("config") && lastgood.Files{}.HasChanged(file)
		err := runDaemon(c.Context(), flags, hasFallback)
		if errors.Is(err, daemon.ErrSettingsChanged) {
			if c.PrintErrln("tarn: restarting:", err); c.Context().Err() != nil {
				return nil //nolint:nilerr // a signal has asked the daemon to stop
			}
			return restart(os.Args)
		}
		if err == nil || c.Context().Err() != nil || !hasFallback {
			return err
		}
		// A highly available host without its daemon could neither give up the pool nor take it over.
		c.PrintErrln("tarn: starting with the last working configuration:", err)
		return restart(append(os.Args, "--config="+lastgood.ConfigFile))
	}
	return c
}

// restart replaces this process.
func restart(args []string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return unix.Exec(program, args, os.Environ())
}

func runDaemon(ctx context.Context, flags *config.Flags, hasFallback bool) error {
	cfg, err := flags.Load()
	if err == nil && hasFallback {
		err = lastgood.Files{}.CheckFit(cfg)
	}
	if err != nil {
		return err
	}
	log, err := daemon.NewLog(cfg, os.Stderr)
	if err != nil {
		return err
	}
	// The libraries of Kubernetes would log in their own format. They return their errors to Tarn too.
	klog.SetLogger(funcr.New(func(_, line string) { log.WithField("detail", line).Debug("a library of Kubernetes reports") }, funcr.Options{}))
	for _, warning := range cfg.Warnings {
		log.Warn(warning)
	}
	if len(cfg.Backup.Targets) > 0 {
		// restic probes the process of a lock with SIGHUP. After a reboot, this process may have that ID.
		signal.Notify(make(chan os.Signal, 1), unix.SIGHUP)
	}
	return daemon.Run(ctx, cfg, log)
}
