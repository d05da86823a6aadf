package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

// bindYes adds --yes, and returns a function that asks a question unless that flag is set.
func bindYes(c *cobra.Command) (confirm func(question, refusal string) error) {
	yes := c.Flags().Bool("yes", false, help.Flag("yes"))
	return func(question, refusal string) error {
		if *yes {
			return nil
		}
		if c.PrintErr(question); !input.ReadsYes(c.Context(), c.InOrStdin()) {
			return errors.New(refusal + ": answer yes, or pass --yes")
		}
		return nil
	}
}

func acceptCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "accept POOL",
		Short: "Follow the active host, although this copy may be newer",
		Long: `Make this host's copy a standby of the other active host. Use this if that host was
restored or has new disks, or if two hosts are active. The command shows both copies
first. This host keeps the data that the other one lacks as diverged datasets.`,
		Example: "  tarn pool accept tank",
	}
	confirm := bindYes(c)
	return replicationCommand(c, func(c *cobra.Command, socket, name string) error {
		copies, err := api.PlanAcceptance.Call(c.Context(), socket, name, nil)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprint(c.OutOrStdout(), bulletList("Copies of pool "+name, copies)); err != nil {
			return err
		}
		if err := confirm("This host will not serve the pool. Type yes to follow the other copy: ", "the other copy was not accepted"); err != nil {
			return err
		}
		if _, err = api.AcceptSender.Call(c.Context(), socket, name, nil); err == nil {
			_, err = fmt.Fprintf(c.OutOrStdout(), "This host has a standby of pool %s. After the next round, `tarn pool status` lists its diverged data.\n", name)
		}
		return err
	})
}

// volumeRepairCommand completes a command that takes a pool and volumes. before can be nil.
func volumeRepairCommand(c *cobra.Command, method api.VolumeRepair, verb string, before func() error) *cobra.Command {
	replicationCommand(c, func(c *cobra.Command, socket, pool string) error {
		if before != nil {
			if err := before(); err != nil {
				return err
			}
		}
		for _, name := range c.Flags().Args()[1:] {
			if _, err := method.Call(c.Context(), socket, api.PoolVolume{Pool: pool, Volume: name}, nil); err != nil {
				return err
			}
			if _, err := fmt.Fprintf(c.OutOrStdout(), "%s %s.\n", verb, terminal.EscapeLine(name)); err != nil {
				return err
			}
		}
		return nil
	})
	c.Args = cobra.MinimumNArgs(2)
	return c
}

func resendCommand() *cobra.Command {
	return volumeRepairCommand(&cobra.Command{
		Use:     "resend POOL VOLUME...",
		Short:   "Send a volume to the standby again, in full",
		Long:    "Run a round that sends a volume in full. The standby keeps its old copy until the\nnew one is complete, so it needs room for both.",
		Example: "  tarn pool resend tank pvc-1",
	}, api.ResendVolume, "Resent", nil)
}

func restoreVanishedCommand() *cobra.Command {
	return volumeRepairCommand(&cobra.Command{
		Use:     "restore POOL VOLUME...",
		Short:   "Send a vanished volume back to the active host",
		Long:    "Send a volume that only this standby still has to the active host, with its ID and\nits snapshots. Stop its pods first.",
		Example: "  tarn pool restore tank pvc-1",
	}, api.RestoreVanished, "Restored", nil)
}

func discardVanishedCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "discard POOL VOLUME...",
		Short:   "Destroy a vanished volume on the standby",
		Long:    "Destroy a volume that only this standby still has. The command refuses other volumes.",
		Example: "  tarn pool discard tank pvc-1",
	}
	confirm := bindYes(c)
	return volumeRepairCommand(c, api.DiscardVanished, "Discarded", func() error {
		return confirm("The standby has the last copy. Type yes to destroy it: ", "nothing was discarded")
	})
}
