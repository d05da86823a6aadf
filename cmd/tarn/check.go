package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/app"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/command/check"
	"github.com/tarn-csi/tarn/pkg/config"
)

// checkTimeout limits the total time of all checks.
const checkTimeout = time.Minute

func checkCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "check",
		Short: "Check that this host is ready for Tarn and suggest fixes",
		Long: `Check the tools, kernel modules, services, pools and exports that this host needs
for its mode and protocols. Each result is OK, or WARN or FAIL with a suggested fix.

The command changes nothing and works with or without a running daemon. The exit
status is 1 if any result is FAIL.`,
		Example: `  tarn check --config /etc/tarn/tarn.yaml

  # Check a node and its connection to the storage host
  tarn check --mode node --address 192.0.2.10`,
		Args: cobra.NoArgs,
	}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		cfg, err := readConfig(c, flags)
		if err != nil {
			return err
		}
		log := quiet.Logger()
		checker := check.New(cfg, run.New(log))
		findings := checker.Keys() // must run before the chroot, because key files are mounted in the container
		findings = append(findings, check.Configuration(app.CompareWithDaemon(c.Context(), cfg)))
		findings = append(findings, checker.Directories(app.QueryDirectories(c.Context(), cfg, log))...)
		if err := app.EnterHostRoot(cfg.HostRoot); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(c.Context(), checkTimeout)
		defer cancel()
		findings = append(findings, checker.Run(ctx)...)
		if err := printAs(out, append([]check.Finding{}, findings...), check.Print); err != nil {
			return err
		}
		if check.Worst(findings) == check.Fail {
			return exitCode(1)
		}
		return nil
	}
	return c
}
