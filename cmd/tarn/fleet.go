package main

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/shell"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// olderCommand is the annotation of a command that older hosts lack. Its value is the closest command that they have.
const olderCommand = "olderCommand"

// bindHost adds --host, which openFleet reads.
func bindHost(c *cobra.Command) {
	c.Flags().String("host", "", help.Flag("host"))
}

// openFleet returns the storage hosts for a command.
func openFleet(c *cobra.Command, cfg config.Config) (*dispatch.Fleet, error) {
	fleet, err := client.OpenFleet(c.Context(), cfg, cmp.Or(c.Annotations[olderCommand], commandLine(c, c.Flags().Args(), "host", "detach")))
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

// poolReader lists what is in the pools of a host or a router.
type poolReader struct {
	findVolume  func(context.Context, string) (string, error)
	snapshots   func(context.Context) ([]report.SnapshotEntry, error)
	recoverable func(context.Context) ([]record.Recoverable, []orphan.Skipped, error)
}

// openPoolReader needs no daemon on a storage host.
func openPoolReader(c *cobra.Command, cfg config.Config) (poolReader, error) {
	if cfg.Mode == config.Router {
		fleet, err := openFleet(c, cfg)
		return poolReader{fleet.FindVolume, fleet.Snapshots, fleet.ListRecoverable}, err
	}
	volumes, err := client.OpenPassive(cfg, quiet.Logger())
	if err != nil {
		return poolReader{}, err
	}
	return poolReader{volumes.Pools().FindVolume, volumes.Snapshots().Inventory, volumes.Finder.ListRecoverable}, nil
}
