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
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/machines/authority"
)

const holderStartTimeout = 15 * time.Second

func machinesCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "machines",
		Short: "List, invite and remove hosts and nodes",
		Long: `Manage the storage hosts, nodes and routers that have their own certificate.

These commands need the setting hosts. Run them where the CA is: in a router's pod,
or without Kubernetes on the first host.`,
		Example: `  tarn machines list`,
	}
	c.AddCommand(listMachinesCommand(), inviteCommand(), removeMachineCommand(), allowCommand(), replaceCACommand())
	return c
}

func listMachinesCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "list",
		Short: "List the machines and their states",
		Long: `List each machine in each of its roles. A host is outdated if it has not taken the
current removals and settings. A note below the table gives the cause.`,
		Example: `  tarn machines list`,
		Args:    cobra.NoArgs,
	}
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
	c := &cobra.Command{
		Use:   "invite NAME",
		Short: "Print a token with which one machine joins",
		Long: `Print a token for "tarn join". It works once, and only at the machine's address.
It replaces any earlier token for that machine.

A storage host must be listed in hosts. Pods need no token.`,
		Example: `  tarn machines invite storage-2
  tarn machines invite worker-1 --role node --at 192.0.2.20`,
		Args: cobra.ExactArgs(1),
	}
	var g authority.Guest
	c.Flags().StringVar(&g.Role, "role", certs.Host, "role of the machine: host, node or router")
	c.Flags().StringVar(&g.Address, "at", "", "IP address of a node or router, with an optional port (default port: 9802)")
	c.Flags().DurationVar(&g.ValidFor, "valid-for", time.Hour, "time after which the token expires, at most 7d")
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
	c := &cobra.Command{
		Use:   "remove NAME",
		Short: "Lock out a machine",
		Long: `Revoke a machine's certificates and publications, and keep it from joining again.
Its pods get I/O errors. No other node is affected.

The command fails if the machine keeps any access through shared secrets, or if a
host has not confirmed. Such a host gets the removal when it returns.`,
		Example: `  tarn machines remove worker-1`,
		Args:    cobra.ExactArgs(1),
	}
	flags, ask := config.Bind(c.Flags()), bindYes(c)
	force := c.Flags().Bool("force", false, "accept a name that is not listed")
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
	c := &cobra.Command{
		Use:   "allow NAME",
		Short: "Let a removed name join again",
		Long: `Let a removed name join again. Its old certificates stay revoked.

A node's iSCSI key depends only on its name and the master key. Do not reuse the
name of a stolen node, unless you have rotated the master key.`,
		Example: `  tarn machines allow worker-1`,
		Args:    cobra.ExactArgs(1),
	}
	flags := config.Bind(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		if _, err := callHolder(c, flags, api.AllowMachine, strings.TrimSpace(args[0])); err != nil {
			return err
		}
		return printParagraph(c.OutOrStdout(), args[0]+" may join again. Outside the cluster, it needs a new token. Stop its pods once, so that their volumes are published again.")
	}
	return c
}

func replaceCACommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "replace-ca",
		Short: "Create a new CA after the theft of a holder",
		Long: `Create a new CA, and keep all removals. Pods get new certificates by themselves.
Each other machine needs a new token, and "tarn join --replace-ca".

Mounted volumes keep working. Until all machines have joined, no volume can be
attached or follow its pool.`,
		Example: `  tarn machines replace-ca`,
		Args:    cobra.NoArgs,
	}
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
