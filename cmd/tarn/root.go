package main

import (
	"os"

	"github.com/spf13/cobra"
)

func rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "tarn",
		Short: "CSI driver that provides ZFS volumes over NFS and iSCSI",
		Long: `Tarn is a CSI driver that provides ZFS volumes over NFS and iSCSI.

"tarn serve" runs the driver, both on the storage host (the machine with the ZFS
pools) and on each node (a machine that mounts volumes). The other commands are
for administration. Run them as root, with the daemon's configuration.`,
		Example: `  # Check the host, then run the driver
  tarn check --config /etc/tarn/tarn.yaml
  tarn serve --config /etc/tarn/tarn.yaml`,
		Version:       versionText(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	key, keys := keyCommand(), keysCommand()
	root.AddCommand(serveCommand(), checkCommand(), key, keys, kmsCommand(), certCommand(), versionCommand())
	root.AddCommand(volumesCommand(), trashCommand(), orphansCommand(), unpublishCommand(), adoptCommand())
	root.AddCommand(poolCommand(), directoryCommand())
	root.AddCommand(joinCommand())
	root.AddCommand(initCommand(), demoCommand(), manCommand())
	root.SetVersionTemplate("tarn {{.Version}}\n")
	explainUsage(root)
	separateKeyCommands(key, keys)
	groupFlagsInHelp(root)
	root.SetOut(escapingWriter{os.Stdout})
	root.SetErr(escapingWriter{os.Stderr})
	return root
}
