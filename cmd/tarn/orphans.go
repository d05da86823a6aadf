package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func orphansCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "orphans",
		Short: "List or remove resources that belong to no volume",
		Long: `List resources on this storage host that belong to no volume, such as unmanaged
datasets, unfinished copies, deleted volumes that snapshots or clones still need,
other tools' snapshots, and leftover NFS exports and iSCSI or NVMe targets.

The column REMOVABLE shows what --remove does with each orphan:
  yes      removes it
  stopped  removes it only if no daemon serves the pools
  kept     keeps it, because something still depends on it or it is in the trash
  foreign  keeps it, because Tarn did not create it`,
		Example: `  tarn orphans --config /etc/tarn/tarn.yaml
  tarn orphans --remove --config /etc/tarn/tarn.yaml`,
		Args: cobra.NoArgs,
	}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	remove := c.Flags().Bool("remove", false, "remove the removable orphans, after asking for confirmation")
	yes := c.Flags().Bool("yes", false, "with --remove: skip the confirmation")
	c.RunE = func(c *cobra.Command, _ []string) (err error) {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		volumes, err := client.OpenPassive(cfg, quiet.Logger())
		if err != nil {
			return err
		}
		list, err := volumes.Finder.List(c.Context())
		err = errors.Join(printAs(out, list, printOrphans), err)
		wanted := orphan.Removable(list)
		if !*remove || len(wanted) == 0 {
			return err
		}
		if !*yes {
			if refused := confirm(c.Context(), len(wanted)); refused != nil {
				return errors.Join(err, refused)
			}
		}
		removed, removeErr := volumes.Finder.Remove(c.Context(), wanted)
		for _, o := range removed {
			c.PrintErrln("removed", o.Kind, o.Name)
		}
		return errors.Join(err, removeErr, volumes.Close())
	}
	return c
}

// confirm asks the user to confirm the removal. It fails if stdin is not a terminal.
func confirm(ctx context.Context, count int) error {
	if !isTerminal(os.Stdin) {
		return errors.New("nothing removed: stdin is not a terminal: use --yes to skip confirmation")
	}
	fmt.Fprintf(os.Stderr, "Remove %d of these? Type yes: ", count)
	if input.ReadsYes(ctx, os.Stdin) {
		return nil
	}
	return errors.New("nothing removed: the removal was not confirmed")
}

// printOrphans writes the table of `tarn orphans`.
func printOrphans(w io.Writer, list []orphan.Orphan) error {
	rows := [][]string{{"KIND", "NAME", "BYTES", "REMOVABLE", "WHY"}}
	for _, o := range list {
		bytes := "-"
		if o.Bytes > 0 {
			bytes = volume.Size(o.Bytes).Rounded()
		}
		rows = append(rows, []string{o.Kind, volume.Printable(o.Name), bytes, o.Removal, o.Why})
	}
	return printRows(w, rows)
}
