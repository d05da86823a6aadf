package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch/overview"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/status"
)

func statusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the problems, hosts and pools, and how well the claims are protected",
		Long: `Show the problems, hosts and pools on one screen, and count the claims that have
snapshots, a backup and a standby. Long lists show their worst rows, and -o wide shows
all. The daemon must be running. A router covers all its hosts, and a node shows only
its own problems.

The exit status is 1 if a host or a pool cannot be read, but not for other problems.`,
		Example: `  tarn status`,
		Args:    cobra.NoArgs,
	}
	flags, out := config.Bind(c.Flags()), bindOutput(c, formatWide)
	c.RunE = func(c *cobra.Command, _ []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		if cfg.Mode == config.Node {
			return printNodeStatus(c.Context(), out, cfg)
		}
		fleet, err := openFleet(c, cfg)
		if err != nil {
			return err
		}
		var ofRouter []status.Problem
		if cfg.Mode == config.Router {
			ofRouter, err = client.Problems(c.Context(), cfg)
		}
		all, unread := fleet.Overview(c.Context(), ofRouter)
		err = errors.Join(err, unread)
		return errors.Join(printAs(out, all, statusScreen{isWide: out.format == formatWide, isPartial: err != nil}.print), err)
	}
	return c
}

// statusScreen writes the text of `tarn status`.
type statusScreen struct{ isWide, isPartial bool }

func (s statusScreen) print(w io.Writer, o overview.Overview) error {
	return overview.Screen{IsWide: s.isWide, IsPartial: s.isPartial}.Print(w, o)
}

// nodeStatus is the output of `tarn status` on a node.
type nodeStatus struct {
	Problems []overview.Problem `json:"problems"`
}

func printNodeStatus(ctx context.Context, out *printer, cfg config.Config) error {
	problems, err := client.Problems(ctx, cfg)
	if err != nil {
		return fmt.Errorf("cannot read the problems of this node's daemon: %w", err)
	}
	return printAs(out, nodeStatus{dispatch.ProblemRows("node", problems)}, func(w io.Writer, s nodeStatus) error {
		if len(s.Problems) == 0 {
			return printParagraph(w, "This node has no problems. For the pools, run this command on a storage host.")
		}
		return overview.Screen{IsWide: out.format == formatWide}.PrintProblems(w, s.Problems)
	})
}
