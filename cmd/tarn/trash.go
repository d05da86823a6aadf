package main

import (
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func trashCommand() *cobra.Command {
	c := &cobra.Command{Use: "trash"}
	c.AddCommand(trashListCommand(), trashRestoreCommand(), trashEmptyCommand())
	return c
}

// withTrash is like withHosts, and also passes the deleted volumes.
func withTrash(c *cobra.Command, cfg config.Config, fn func(*client.Hosts, trash.Contents) error) error {
	return withHosts(c, cfg, func(hosts *client.Hosts) error {
		list, err := client.Call(c.Context(), hosts, api.ListTrash, admin.None{}, nil)
		if err != nil {
			return err
		}
		return fn(hosts, list)
	})
}

func trashListCommand() *cobra.Command {
	c := &cobra.Command{Use: "list", Args: cobra.NoArgs}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		return withTrash(c, cfg, func(_ *client.Hosts, list trash.Contents) error {
			return errors.Join(printAs(out, list.Entries, printTrash), list.Err())
		})
	}
	return c
}

func trashRestoreCommand() *cobra.Command {
	c := &cobra.Command{Use: "restore VOLUME", Args: cobra.ExactArgs(1)}
	load := bindConfigAndClasses(c, help.Flag("storage-class"))
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, classes, err := load()
		if err != nil {
			return err
		}
		return withTrash(c, cfg, func(hosts *client.Hosts, list trash.Contents) error {
			e, err := list.Find(args[0])
			if err != nil {
				return err
			}
			restored, err := client.Call(c.Context(), hosts, api.RestoreTrashed, e, nil)
			if err != nil {
				return err
			}
			c.PrintErrln("restored", e.ID)
			printWarnings(c, restored.Warnings...)
			return printPersistentVolume(c, cfg.DriverName, restored.Volume, classes)
		})
	}
	return c
}

// printPersistentVolume prints the manifest of one volume to stdout, and its warnings to stderr.
func printPersistentVolume(c *cobra.Command, driver string, v record.Recoverable, classes kube.Classes) error {
	objects, warnings := kube.PersistentVolumes(driver, []record.Recoverable{v}, classes)
	if spec := objects[0].Spec; spec.ClaimRef != nil && spec.StorageClass == "" {
		warnings = append(warnings, "the PersistentVolume has no storage class: set its storageClassName to that of the claim")
	}
	printWarnings(c, warnings...)
	return kube.WriteManifests(c.OutOrStdout(), objects)
}

func printWarnings(c *cobra.Command, lines ...string) {
	for _, line := range lines {
		c.PrintErrln("tarn: warning:", terminal.EscapeLine(line))
	}
}

func trashEmptyCommand() *cobra.Command {
	c := &cobra.Command{Use: "empty [VOLUME...]", Args: cobra.ArbitraryArgs}
	flags := config.Bind(c.Flags())
	yes := c.Flags().Bool("yes", false, help.Flag("yes"))
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		return withTrash(c, cfg, func(hosts *client.Hosts, list trash.Contents) error {
			if len(args) == 0 {
				return errors.Join(emptyTrash(c, hosts, list.Entries, *yes), list.Err())
			}
			wanted := make([]report.TrashEntry, len(args))
			for i, name := range args {
				if wanted[i], err = list.Find(name); err != nil {
					return err
				}
			}
			return emptyTrash(c, hosts, wanted, *yes)
		})
	}
	return c
}

// emptyTrash asks for confirmation and destroys the listed volumes. A volume that enters the
// trash while the prompt is waiting is not destroyed.
func emptyTrash(c *cobra.Command, hosts *client.Hosts, list []report.TrashEntry, confirmed bool) error {
	if len(list) == 0 {
		c.PrintErrln("nothing to remove")
		return nil
	}
	if err := printTrash(c.OutOrStdout(), list); err != nil {
		return err
	}
	printWarnings(c, lossesOfTrash(c.Context(), hosts, list)...)
	if !confirmed {
		if err := confirm(c.Context(), len(list)); err != nil {
			return err
		}
	}
	var failures error
	for _, e := range list {
		if err := c.Context().Err(); err != nil {
			return errors.Join(failures, err)
		}
		if _, err := client.Call(c.Context(), hosts, api.DiscardTrashed, e, nil); err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		c.PrintErrln("removed", e.ID)
	}
	return failures
}

// printTrash writes the table of `tarn trash list`.
func printTrash(w io.Writer, list []report.TrashEntry) error {
	rows := [][]string{{"VOLUME", "OWNER", "PROTOCOL", "SIZE", "USED", "DELETED", "EXPIRES", "UUID", "REASON"}}
	for _, e := range list {
		used := volume.Size(e.UsedBytes).Rounded()
		if e.Held {
			used += " (held)"
		}
		rows = append(rows, []string{e.ID, orDash(e.Owner.String()), orDash(e.Protocol), volume.Size(e.SizeBytes).Rounded(), used,
			printTime(e.Deleted), printTime(e.Expires), orDash(e.UUID), orDash(string(e.Reason))})
	}
	return printRows(w, rows)
}
