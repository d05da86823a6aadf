package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func volumesCommand() *cobra.Command {
	c := &cobra.Command{Use: "volumes", Args: cobra.NoArgs}
	out := bindOutput(c, formatWide)
	var selection volumeSelection
	c.Flags().StringVar(&selection.Node, "node", "", help.Flag("node/published"))
	c.Flags().StringVarP(&selection.Namespace, "namespace", "n", "", "list only the volumes of claims and pods in this namespace")
	c.Flags().BoolVar(&selection.Problems, "problems", false, help.Flag("problems"))
	c.Flags().StringVar(&selection.Sort, "sort", "volume", help.Flag("sort/volumes"))
	asPV := c.Flags().Bool("pv-yaml", false, help.Flag("pv-yaml"))
	load := bindConfigAndClasses(c, help.Flag("storage-class/volumes"))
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
	list, skipped, err := pools.Recoverable(c.Context())
	objects, warnings := kube.PersistentVolumes(cfg.DriverName, list, classes)
	for _, l := range skipped {
		c.PrintErrf("left out: %s: %s\n", volume.Printable(l.Dataset), terminal.EscapeLine(l.Why))
	}
	for _, line := range warnings {
		c.PrintErrln(terminal.EscapeLine(line))
	}
	if err := errors.Join(kube.WriteManifests(c.OutOrStdout(), objects), err); err != nil {
		return err
	}
	if len(skipped)+len(warnings) > 0 {
		return exitCode(1)
	}
	return nil
}
