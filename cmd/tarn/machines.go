package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
)

const holderStartTimeout = 15 * time.Second

func machinesCommand() *cobra.Command {
	c := &cobra.Command{Use: "machines"}
	c.AddCommand(listMachinesCommand(), inviteCommand(), removeMachineCommand(), allowCommand(), replaceCACommand())
	return c
}

func listMachinesCommand() *cobra.Command {
	c := &cobra.Command{Use: "list", Args: cobra.NoArgs}
	flags, out := config.Bind(c.Flags()), bindOutput(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		rows, err := callHolder(c, flags, api.ListMachines, admin.None{})
		if err != nil {
			return err
		}
		return printAs(out, rows, printMachines)
	}
	return c
}

func callHolder[Request, Result any](c *cobra.Command, flags *config.Flags, m admin.Method[Request, admin.None, Result], r Request) (result Result, _ error) {
	cfg, err := loadConfig(c, flags)
	if err != nil {
		return result, err
	}
	if len(cfg.Hosts) == 0 {
		return result, errors.New("machines have no certificates of their own, so none can be invited or locked out: add the setting hosts, as \"Machines\" in the manual shows")
	}
	// A change of the list needs a restart, and systemctl returns before the daemon listens.
	starting, cancel := context.WithTimeout(c.Context(), holderStartTimeout)
	defer cancel()
	err = context.Canceled
	for range (retry.Backoff{First: 50 * time.Millisecond, Max: time.Second}).Attempts(starting) {
		if result, err = api.CallHolder(c.Context(), cfg, m, r); !errors.Is(err, admin.ErrNotRunning) {
			break
		}
	}
	return result, err
}

func printMachines(w io.Writer, list []authority.Row) error {
	rows := [][]string{{"NAME", "ROLE", "ADDRESS", "STATE", "CA"}}
	var notes []string
	for _, m := range list {
		holds := ""
		if m.HoldsCA {
			holds = "holder"
		}
		rows, notes = append(rows, []string{m.Name, m.Role, m.Address, m.State, holds}), append(notes, m.Notes...)
	}
	err := printRows(w, rows)
	for _, note := range notes {
		err = errors.Join(err, printParagraph(w, note))
	}
	return err
}

func inviteCommand() *cobra.Command {
	c := &cobra.Command{Use: "invite NAME", Args: cobra.ExactArgs(1)}
	var g authority.Guest
	c.Flags().StringVar(&g.Role, "role", certs.Host, help.Flag("role"))
	c.Flags().StringVar(&g.Address, "at", "", help.Flag("at/address"))
	c.Flags().DurationVar(&g.ValidFor, "valid-for", time.Hour, help.Flag("valid-for"))
	flags := config.Bind(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		g.Name, g.Role, g.Address = strings.TrimSpace(args[0]), input.Word(g.Role), strings.TrimSpace(g.Address)
		text, err := callHolder(c, flags, api.InviteMachine, g)
		if err == nil {
			_, err = fmt.Fprintln(c.OutOrStdout(), text)
		}
		return err
	}
	return c
}

func removeMachineCommand() *cobra.Command {
	c := &cobra.Command{Use: "remove NAME", Args: cobra.ExactArgs(1)}
	flags, ask := config.Bind(c.Flags()), bindYes(c)
	force := c.Flags().Bool("force", false, help.Flag("force"))
	c.RunE = func(c *cobra.Command, args []string) error {
		name := strings.TrimSpace(args[0])
		if err := ask(name+" loses all its volumes. Type yes to remove it: ", "nothing was changed"); err != nil {
			return err
		}
		o, err := callHolder(c, flags, api.RemoveMachine, authority.Target{Name: name, Force: *force})
		if err != nil {
			return err
		}
		lines := []string{"removed " + name + "; also revoke any access that it has to your orchestrator"}
		for _, text := range o.Open {
			lines = append(lines, "still open: "+text)
		}
		for _, text := range o.Missed {
			lines = append(lines, "missed "+text)
		}
		for _, text := range o.Warnings {
			lines = append(lines, "warning: "+text)
		}
		if _, err := fmt.Fprintln(c.OutOrStdout(), strings.Join(lines, "\n")); err != nil || len(o.Open)+len(o.Missed) == 0 {
			return err
		}
		return fmt.Errorf("%s is not completely locked out: follow the advice above", name)
	}
	return c
}

func allowCommand() *cobra.Command {
	c := &cobra.Command{Use: "allow NAME", Args: cobra.ExactArgs(1)}
	flags := config.Bind(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		if _, err := callHolder(c, flags, api.AllowMachine, strings.TrimSpace(args[0])); err != nil {
			return err
		}
		return printParagraph(c.OutOrStdout(), args[0]+" may join again. Outside the cluster, it needs a new token. Stop its pods once, so that their volumes are published again. "+
			"If the former machine was stolen, rotate the master key first, because its iSCSI and NVMe key opens the disks of any node with that name.")
	}
	return c
}

func replaceCACommand() *cobra.Command {
	c := &cobra.Command{Use: "replace-ca", Args: cobra.NoArgs}
	flags, ask := config.Bind(c.Flags()), bindYes(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := ask("Each machine outside the cluster must then join again. Type yes to replace the CA: ", "nothing was changed"); err != nil {
			return err
		}
		if _, err := callHolder(c, flags, api.ReplaceCA, admin.None{}); err != nil {
			return err
		}
		return printParagraph(c.OutOrStdout(), "replaced the CA. Next: invite each machine outside the cluster, and run `tarn keys save`.")
	}
	return c
}
