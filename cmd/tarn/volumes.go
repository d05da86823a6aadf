package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/command/client"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func volumesCommand() *cobra.Command {
	c := &cobra.Command{
		Use:        "volumes",
		Short:      "List the volumes on this storage host and their export state",
		SuggestFor: []string{"list"},
		Long: `List the volumes on this storage host and the actual state of their exports. DATA,
SNAPSHOTS and RESERVED add up to the space that a volume takes from its pool.

The command changes nothing and needs no daemon. If a pool cannot be read, it lists the
other pools and exits with status 1. In a router, it lists all storage hosts.

With --pv-yaml, print Kubernetes PersistentVolume objects to recover a lost cluster.
Deleted, unfinished and damaged volumes are skipped. Skipped volumes and warnings
are reported on stderr and set the exit status to 1.`,
		Example: `  tarn volumes --config /etc/tarn/tarn.yaml
  tarn volumes --namespace shop --sort used -o wide
  tarn volumes --pv-yaml --storage-class nfs=tarn-nfs --config /etc/tarn/tarn.yaml`,
		Args: cobra.NoArgs,
	}
	out := bindOutput(c, formatWide)
	var selection volumeSelection
	c.Flags().StringVar(&selection.Node, "node", "", "list only the volumes that are published to this node")
	c.Flags().StringVarP(&selection.Namespace, "namespace", "n", "", "list only the volumes of claims and pods in this namespace")
	c.Flags().BoolVar(&selection.Problems, "problems", false, "list only the volumes that have a health problem, or whose export is missing, incomplete, left over or in an unknown state")
	c.Flags().StringVar(&selection.Sort, "sort", "volume", "sort by volume, owner, protocol or node, or by size, used, data, reserved, snapshot-space or snapshots (largest first)")
	asPV := c.Flags().Bool("pv-yaml", false, "print PersistentVolume objects as YAML")
	load := bindConfigAndClasses(c, "with --pv-yaml: storage class of volumes that have a claim, as NAME or KIND=NAME, such as nfs=NAME or iscsi/xfs=NAME; repeatable")
	for _, name := range []string{"json", "output", "node", "namespace", "problems", "sort"} {
		c.MarkFlagsMutuallyExclusive(name, "pv-yaml")
	}
	c.MarkFlagsMutuallyExclusive("json", "storage-class")
	c.RunE = func(c *cobra.Command, _ []string) error {
		selected, err := selection.compile()
		if err != nil {
			return err
		}
		cfg, classes, err := load()
		if err != nil {
			return err
		}
		if len(classes) > 0 && !*asPV {
			return errors.New("--storage-class requires --pv-yaml")
		}
		if *asPV {
			return printPersistentVolumes(c, cfg, classes)
		}
		inventory, err := client.OpenInventory(c.Context(), cfg, quiet.Logger(), c.ErrOrStderr())
		if err != nil {
			return err
		}
		list, err := inventory(c.Context())
		table := printVolumes
		if out.format == formatWide {
			table = printWideVolumes
		}
		message := "no volumes"
		if len(list) > 0 {
			message = "no volume matches"
		}
		return errors.Join(printList(out, selected(list), err, message, table), err)
	}
	return c
}

// printPersistentVolumes prints PersistentVolume manifests to stdout. Warnings and skipped
// volumes go to stderr.
func printPersistentVolumes(c *cobra.Command, cfg config.Config, classes kube.Classes) error {
	pools, err := openPoolReader(c, cfg)
	if err != nil {
		return err
	}
	list, skipped, err := pools.recoverable(c.Context())
	objects, warnings := kube.PersistentVolumes(cfg.DriverName, list, classes)
	for _, l := range skipped {
		c.PrintErrf("left out: %s: %s\n", volume.Printable(l.Dataset), volume.EscapeLine(l.Why))
	}
	for _, line := range warnings {
		c.PrintErrln(volume.EscapeLine(line))
	}
	if err := errors.Join(kube.WriteManifests(c.OutOrStdout(), objects), err); err != nil {
		return err
	}
	if len(skipped)+len(warnings) > 0 {
		return exitCode(1)
	}
	return nil
}
