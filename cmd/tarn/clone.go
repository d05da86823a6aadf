package main

import (
	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

func cloneCommand() *cobra.Command {
	c := &cobra.Command{Use: "clone VOLUME SNAPSHOT", Args: cobra.ExactArgs(2)}
	var req provision.CloneRequest
	c.Flags().StringVar(&req.As, "as", "", help.Flag("as/clone"))
	c.Flags().BoolVar(&req.Full, "full", false, help.Flag("full"))
	pvOnly := bindPVOnly(c)
	load := bindConfigAndClasses(c, help.Flag("storage-class"))
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, classes, err := load()
		if err != nil {
			return err
		}
		req.Volume, req.Snapshot = args[0], args[1]
		cloned, err := clone(c, cfg, req)
		if err != nil {
			return err
		}
		if cloned.Existed {
			printWarnings(c, "volume "+cloned.Volume.ID+" already existed, and keeps any changes: pass another --as for a new one")
		} else {
			c.PrintErrln("created", cloned.Volume.ID)
		}
		return printBoundVolumes(c, c.OutOrStdout(), cfg.DriverName, classes, *pvOnly, cloned.Volume)
	}
	return c
}

func clone(c *cobra.Command, cfg config.Config, req provision.CloneRequest) (none provision.Cloned, _ error) {
	if cfg.Mode == config.Router {
		fleet, err := openFleet(c, cfg)
		if err != nil {
			return none, err
		}
		return fleet.Clone(c.Context(), req)
	}
	socket, err := api.Socket(cfg)
	if err != nil {
		return none, err
	}
	return api.CloneScheduled.Call(c.Context(), socket, req, nil)
}
