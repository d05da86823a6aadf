package main

import (
	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

func cloneCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "clone VOLUME SNAPSHOT",
		Short: "Make a new volume from a scheduled snapshot",
		Long: `Make a new volume from a scheduled snapshot, and print its PersistentVolume and claim.
The source can stay in use. The new volume has its size and parameters, but no schedule
and no backups. Repeat the command after an interruption, or to print the manifests
again. The daemon must be running.

VOLUME is an ID, a UUID, the name of a PersistentVolume, or NAMESPACE/CLAIM.
SNAPSHOT is a name from "tarn snapshots VOLUME".`,
		Example: `  tarn clone shop/data tarn-auto.2030-01-31T09:00:04Z --storage-class tarn-nfs`,
		Args:    cobra.ExactArgs(2),
	}
	var req provision.CloneRequest
	c.Flags().StringVar(&req.As, "as", "", "the new claim, as CLAIM, NAMESPACE/CLAIM or NAMESPACE/ (default: the source's claim with -restored)")
	c.Flags().BoolVar(&req.Full, "full", false, "copy the data instead of sharing it with the source")
	load := bindConfigAndClasses(c, "storage class of the new claim")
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
		return printBoundVolumes(c, c.OutOrStdout(), cfg.DriverName, classes, cloned.Volume)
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
