package main

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/cli/demo"
	"github.com/tarn-csi/tarn/pkg/config"
)

func demoCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "demo",
		Short: "Try Tarn on a temporary pool",
		Long: `Create a pool in a temporary file. Then create, mount, write, read and delete
volumes over NFS and iSCSI. A protocol that this host lacks is skipped.

The demo needs root and ZFS, but no configuration. It does not affect other pools
or a running Tarn. It removes everything at the end, also after Ctrl-C.`,
		Example: `  tarn demo`,
		Args:    cobra.NoArgs,
	}
	hostRoot := c.Flags().String("host-root", os.Getenv(config.Variable("host-root")), "path at which the host's root directory is mounted, when running in a container")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := hostroot.Enter(*hostRoot); err != nil {
			return err
		}
		// A second Ctrl-C, a closed terminal or a closed pipe must not cut the cleanup short.
		ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
		defer stop()
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		return demo.Run(ctx, run.New(quiet.Logger()), c.OutOrStdout())
	}
	return c
}
