package main

import (
	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/help"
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
		cloned, err := callHosts(c, cfg, api.Clone, req, nil)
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
