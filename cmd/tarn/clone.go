package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/kube"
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
	flags := config.Bind(c.Flags())
	var req provision.CloneRequest
	c.Flags().StringVar(&req.As, "as", "", "the new claim, as CLAIM, NAMESPACE/CLAIM or NAMESPACE/ (default: the source's claim with -restored)")
	c.Flags().BoolVar(&req.Full, "full", false, "copy the data instead of sharing it with the source")
	classNames := c.Flags().StringSlice("storage-class", nil, "storage class of the new claim")
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		classes, err := kube.ParseClasses(*classNames)
		if err != nil {
			return err
		}
		socket, err := api.Socket(cfg)
		if err != nil {
			return err
		}
		req.Volume, req.Snapshot = args[0], args[1]
		cloned, err := api.CloneScheduled.Call(c.Context(), socket, req, nil)
		if err != nil {
			return err
		}
		objects, warnings := kube.PersistentVolumes(cfg.DriverName, []record.Recoverable{cloned.Volume}, classes)
		if cloned.Existed {
			warnings = append(warnings, "volume "+cloned.Volume.ID+" already existed, and keeps any changes: pass another --as for a new one")
		} else {
			c.PrintErrln("created", cloned.Volume.ID)
		}
		if objects[0].Spec.StorageClass == "" {
			warnings = append(warnings, "the claim has no storage class, so it cannot grow: pass --storage-class")
		}
		printWarnings(c, warnings...)
		return errors.Join(kube.WriteManifests(c.OutOrStdout(), objects), kube.WriteBoundClaims(c.OutOrStdout(), objects))
	}
	return c
}
