package main

import (
	"errors"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

func protectCommand() *cobra.Command {
	c := &cobra.Command{Use: "protect [VOLUME...]", Args: cobra.ArbitraryArgs}
	flags, out := config.Bind(c.Flags()), bindOutput(c)
	req := provision.ProtectRequest{Parameters: map[string]string{}}
	c.Flags().StringVarP(&req.Namespace, "namespace", "n", "", "select the claims of this namespace")
	c.Flags().BoolVar(&req.All, "all", false, "select all volumes of this host or router")
	c.Flags().String(class.ParamSnapshots, "", help.Flag(class.ParamSnapshots))
	c.Flags().String(class.ParamBackup, "", help.Flag(class.ParamBackup))
	c.Flags().String(class.ParamBackups, "", help.Flag(class.ParamBackups))
	c.Flags().Bool(class.ParamRebind, false, help.Flag(class.ParamRebind))
	keepDeleted := c.Flags().String("keep-deleted", "", help.Flag("keep-deleted"))
	localAccess := c.Flags().Bool("local-access", false, help.Flag("local-access"))
	yes := c.Flags().Bool("yes", false, help.Flag("yes"))
	c.RunE = func(c *cobra.Command, args []string) error {
		req.Volumes, req.Namespace = args, input.Word(req.Namespace)
		if named, inNamespace := len(args) > 0, req.Namespace != ""; named && inNamespace || req.All == (named || inNamespace) {
			return errors.New("select either volumes or a --namespace, or pass --all")
		}
		for _, name := range []string{class.ParamSnapshots, class.ParamBackup, class.ParamBackups, class.ParamRebind} {
			if f := c.Flags().Lookup(name); f.Changed {
				req.Parameters[name] = f.Value.String()
			}
		}
		if c.Flags().Changed("local-access") {
			req.Parameters[class.ParamLocalAccess] = strconv.FormatBool(*localAccess)
		}
		setsTrash := c.Flags().Changed("keep-deleted")
		if setsTrash {
			req.Parameters[class.ParamKeepDeleted] = *keepDeleted
		}
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		if err := withHosts(c, cfg, func(hosts *client.Hosts) error { return confirmLosses(c, hosts, req, *yes) }); err != nil {
			return err
		}
		var list []report.Protection
		_, err = callHosts(c, cfg, api.Protect, req, func(p report.Protection) {
			if list = append(list, p); p.Warning != "" {
				printWarnings(c, nameOfVolume(p.Owner, p.Volume)+": "+p.Warning)
			}
		})
		if len(list) == 0 {
			return err
		}
		if setsTrash && slices.ContainsFunc(list, func(p report.Protection) bool { return p.KeepDeleted == "" }) {
			err = errors.Join(err, errors.New("a host with version 0.6.0 has ignored --keep-deleted: upgrade it, and repeat the command"))
		}
		return errors.Join(printAs(out, list, printProtections), err)
	}
	return c
}

// confirmLosses asks only if a new schedule would destroy something.
func confirmLosses(c *cobra.Command, hosts *client.Hosts, req provision.ProtectRequest, isConfirmed bool) error {
	losses, err := lossesOfProtect(c, hosts, req)
	if printWarnings(c, losses...); err != nil || len(losses) == 0 || isConfirmed {
		return err
	}
	return confirmChange(c.Context(), "Type yes to shorten the schedule: ", "shorter schedule")
}

// printProtections writes the table of `tarn protect`.
func printProtections(w io.Writer, list []report.Protection) error {
	rows := [][]string{{"CLAIM", "VOLUME", "SNAPSHOTS", "BACKUP", "BACKUPS", "REBIND", "LOCAL ACCESS", "TRASH"}}
	yes := map[bool]string{true: "yes"}
	for _, p := range list {
		rows = append(rows, []string{p.Owner.String(), p.Volume, p.Snapshots, p.Backup, p.Backups, yes[p.Rebind], yes[p.LocalAccess], p.KeepDeleted})
	}
	if !slices.ContainsFunc(list, func(p report.Protection) bool { return p.LocalAccess }) {
		rows = withoutColumns(rows, "LOCAL ACCESS")
	}
	return printNarrowed(w, rows, narrowing{"VOLUME", 14, false}, narrowing{"CLAIM", 20, true})
}
