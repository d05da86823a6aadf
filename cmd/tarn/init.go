package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/cli/setup"
	"github.com/tarn-csi/tarn/pkg/config"
)

func initCommand() *cobra.Command {
	var o setup.Options
	var fixGroups, raiseThreads bool
	c := &cobra.Command{
		Use:        "init",
		Short:      "Set up this host and start Tarn",
		SuggestFor: []string{"setup"},
		Long: `Check this host, and ask for the pool and the address unless flags give them. Then
create the parent dataset, the master key and /etc/tarn/tarn.yaml, start
tarn.service and run "tarn check".

The command is safe to repeat. It never replaces a setting, a dataset or a key, and
refuses a parent dataset that holds other data.`,
		Example: `  tarn init

  # Set up a storage host for a cluster, without questions
  tarn init --mode controller --pool tank --address 192.0.2.10

  # Name the pool, because each host behind a router needs its own names
  tarn init --mode controller --pool vault=tank --address 192.0.2.11`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if c.Flags().Changed("fix-manage-gids") {
				o.FixGroups = &fixGroups
			}
			if c.Flags().Changed("raise-nfs-threads") {
				o.RaiseThreads = &raiseThreads
			}
			o.Terminal = isTerminal(os.Stdin)
			return setup.Run(c.Context(), o, run.New(quiet.Logger()), c.InOrStdin(), c.OutOrStdout())
		},
	}
	f := c.Flags()
	f.StringVar(&o.Pool, "pool", "", "ZFS pool (volumes go below POOL/csi), parent dataset, or NAME=PARENT")
	f.StringSliceVar(&o.Addresses, "address", nil, "IP address at which nodes reach the storage host; repeatable")
	f.StringVar(&o.Mode, "mode", "", "CSI services to run: controller, node, or all for both (default: all)")
	f.StringSliceVar(&o.Protocols, "protocols", nil, "protocols to enable: "+config.ProtocolChoices()+" (default: both)")
	f.StringSliceVar(&o.NodeNetworks, "node-network", nil, "network (CIDR) that node addresses must be in; repeatable")
	f.BoolVar(&o.LocalOnly, "local-only", false, "serve volumes only to this machine, which then needs no NFS server and no iSCSI")
	f.BoolVarP(&o.Yes, "yes", "y", false, "use the host's only pool and only address without asking")
	f.BoolVar(&fixGroups, "fix-manage-gids", false, "disable manage-gids, so that pods keep their additional groups; stops the NFS server for 35s")
	f.BoolVar(&raiseThreads, "raise-nfs-threads", false, "give the NFS server 32 threads, if \"tarn check\" advises it")
	f.BoolVar(&o.DryRun, "dry-run", false, "print the steps and change nothing")
	return c
}
