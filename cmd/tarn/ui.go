package main

import (
	"context"
	"net/url"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/version"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/ui"
	"github.com/tarn-csi/tarn/pkg/cli/ui/tunnel"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
)

func uiCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "ui",
		Short: "Render the pages of the kubectl plugin",
		Long: `Answer the requests of "kubectl tarn ui" on standard input and output, until the
input ends. This command opens no port.`,
		Hidden: true,
		Args:   cobra.NoArgs,
	}
	flags := config.Bind(c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		return tunnel.Serve(c.Context(), c.InOrStdin(), c.OutOrStdout(), newSite(cfg).Get)
	}
	return c
}

func newSite(cfg config.Config) ui.Site {
	site := ui.Site{
		Driver: cfg.DriverName, Version: version.Version,
		Status: func(ctx context.Context, query url.Values) (string, error) {
			return api.GetPage.Call(ctx, filepath.Join(cfg.HostRoot, api.SummarySocket(cfg)), query, nil)
		},
		OpenFleet: func(ctx context.Context, command string) (*dispatch.Fleet, error) {
			return client.OpenFleet(ctx, cfg, command)
		},
	}
	if len(cfg.Hosts) > 0 {
		site.Machines = func(ctx context.Context) ([]authority.Row, error) {
			return api.CallHolder(ctx, cfg, api.ListMachines, admin.None{})
		}
	}
	return site
}
