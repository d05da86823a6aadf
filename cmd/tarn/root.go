package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/help"
)

// The help lists the commands in the order in which they are added.
func init() { cobra.EnableCommandSorting = false }

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "tarn",
		Short: "CSI driver that provides ZFS volumes over NFS and iSCSI",
		Long: `Tarn is a CSI driver that provides ZFS volumes over NFS and iSCSI.

"tarn serve" runs the driver, both on the storage host (the machine with the ZFS
pools) and on each node (a machine that mounts volumes). The other commands are
for administration. Run them as root, with the daemon's configuration.`,
		Example: `  # Try Tarn, then set up this host
  tarn demo
  tarn init

  # Check a host that was set up by hand, then run the driver
  tarn check --config /etc/tarn/tarn.yaml
  tarn serve --config /etc/tarn/tarn.yaml`,
		Version:       versionText(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	key, keys := keyCommand(), keysCommand()
	addGroup(root, "Set up", demoCommand(), initCommand(), joinCommand(), machinesCommand(), key)
	addGroup(root, "Run", serveCommand(), kmsCommand(), protectCommand(), backupCommand(), poolCommand(), haCommand(), keys, adoptCommand())
	addGroup(root, "Inspect", statusCommand(), describeCommand(), checkCommand(), volumesCommand(), snapshotsCommand(), topCommand(), directoryCommand(), reportCommand(), versionCommand())
	addGroup(root, "Repair", rollbackCommand(), cloneCommand(), filesCommand(), trashCommand(), recoverCommand(), orphansCommand(), unpublishCommand())
	root.AddCommand(manCommand(), remoteCommand(), restoreIsolationCommand(), sidecarTokenCommand(), takeoverCommand(), uiCommand())
	root.SetVersionTemplate("tarn {{.Version}}\n")
	help.Tarn.Describe(root)
	explainUsage(root)
	separateKeyCommands(key, keys)
	shortenHelp(root)
	root.SetOut(escapingWriter{os.Stdout})
	root.SetErr(escapingWriter{os.Stderr})
	return root
}
