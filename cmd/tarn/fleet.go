package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/shell"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
)

// bindHost adds --host, which openFleet reads.
func bindHost(c *cobra.Command) {
	c.Flags().String("host", "", help.Flag("host"))
}

// openFleet returns the storage hosts for a command.
func openFleet(c *cobra.Command, cfg config.Config) (*dispatch.Fleet, error) {
	onHost := commandLine(c, c.Flags().Args(), "host", "detach")
	if c.Hidden { // only the plugin runs such a command
		onHost = "tarn check"
	}
	fleet, err := client.OpenFleet(c.Context(), cfg, onHost)
	if host := c.Flags().Lookup("host"); err == nil && host != nil && host.Changed {
		err = fleet.OnlyHost(host.Value.String())
	}
	return fleet, err
}

// loadFleet is like openFleet, but first loads the configuration.
func loadFleet(c *cobra.Command, flags *config.Flags) (*dispatch.Fleet, error) {
	cfg, err := loadConfig(c, flags)
	if err != nil {
		return nil, err
	}
	return openFleet(c, cfg)
}

// fleetFlags lists the flags whose work package dispatch does, so that even a storage host needs a fleet for them.
var fleetFlags = []string{"host", "detach", "cancel", "replace", "undo"}

// openHosts returns the destination of the command's calls. On a storage host, it avoids the fleet where it can,
// because a fleet needs a running daemon.
func openHosts(c *cobra.Command, cfg config.Config) (hosts *client.Hosts, err error) {
	hosts = &client.Hosts{Config: cfg}
	if cfg.Mode == config.Router || slices.ContainsFunc(fleetFlags, c.Flags().Changed) {
		hosts.Fleet, err = openFleet(c, cfg)
	}
	return hosts, err
}

// withHosts opens the hosts for fn, and closes them afterwards.
func withHosts(c *cobra.Command, cfg config.Config, fn func(*client.Hosts) error) error {
	hosts, err := openHosts(c, cfg)
	if err != nil {
		return err
	}
	err = fn(hosts)
	return errors.Join(err, hosts.Close())
}

// callHosts is like withHosts for a single call.
func callHosts[Request, Report, Result any](c *cobra.Command, cfg config.Config, m admin.Method[Request, Report, Result], request Request, report func(Report)) (result Result, err error) {
	err = withHosts(c, cfg, func(hosts *client.Hosts) error {
		result, err = client.Call(c.Context(), hosts, m, request, report)
		return err
	})
	return result, err
}

func openPoolReader(c *cobra.Command, cfg config.Config) (client.PoolReader, error) {
	hosts, err := openHosts(c, cfg)
	if err != nil {
		return client.PoolReader{}, err
	}
	return hosts.PoolReader()
}

// commandLine returns the running command for a shell, with its own flags in alphabetical order.
func commandLine(c *cobra.Command, args []string, omittedFlags ...string) string {
	words := append(strings.Fields(c.CommandPath()), args...)
	own, _ := splitFlags(c)
	own.VisitAll(func(f *pflag.Flag) {
		if !f.Changed || f.Name == "config" || slices.Contains(omittedFlags, f.Name) {
			return
		}
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			if f.NoOptDefVal != "" && value == f.NoOptDefVal {
				words = append(words, "--"+f.Name)
			} else {
				words = append(words, "--"+f.Name+"="+value)
			}
		}
	})
	return shell.Quote(words)
}
