package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
)

// checkTimeout limits the total time of all checks.
const checkTimeout = time.Minute

func checkCommand() *cobra.Command {
	c := &cobra.Command{Use: "check", Args: cobra.NoArgs}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		cfg, err := readConfig(c, flags)
		if err != nil {
			return err
		}
		runChecks, err := prepareChecks(c.Context(), cfg)
		if err != nil {
			return err
		}
		findings := runChecks(c.Context())
		if err := printAs(out, findings, check.Print); err != nil {
			return err
		}
		if check.Worst(findings) == check.Fail {
			return exitCode(1)
		}
		return nil
	}
	return c
}

// prepareChecks runs the checks that need the container's files, such as keys, and enters the host's
// root directory. The returned function runs the other checks, and returns all findings.
func prepareChecks(ctx context.Context, cfg config.Config) (func(context.Context) []check.Finding, error) {
	log := quiet.Logger()
	if cfg.Mode == config.Router {
		return func(ctx context.Context) []check.Finding {
			return append([]check.Finding{check.Configuration(client.CompareWithDaemon(ctx, cfg))}, client.CheckRouter(ctx, cfg, log)...)
		}, nil
	}
	runner := run.New(log)
	checker := check.New(cfg, runner)
	checker.AddBackup(check.OpenBackup(cfg), runner, func(ctx context.Context, target string) ([]string, error) {
		return client.ReviewBackups(ctx, cfg, target)
	})
	findings := append(checker.Keys(), check.Configuration(client.CompareWithDaemon(ctx, cfg)))
	findings = append(findings, checker.Directories(client.QueryDirectories(ctx, cfg))...)
	if cfg.Replicates() {
		limited, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		findings = append(findings, check.Replication(client.Replicas(limited, cfg, false))...)
	}
	problems, unread := client.Problems(ctx, cfg)
	return func(ctx context.Context) []check.Finding {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		return check.AddProblems(append(findings, checker.Run(ctx)...), problems, unread)
	}, hostroot.Enter(cfg.HostRoot)
}
