package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

func backupInitCommand() *cobra.Command {
	c := &cobra.Command{Use: "init", Args: cobra.NoArgs}
	accept := c.Flags().Bool("accept", false, help.Flag("accept"))
	return bindBackup(c, func(s *backupSession) error {
		return runBackups(s, api.InitBackups, backup.InitRequest{Scope: s.scope, Accept: *accept}, func(w io.Writer, _ backup.Result) error {
			_, err := fmt.Fprintln(w, "The repository is ready. Keep its address, credentials and password outside this host and cluster.\n"+
				"Nobody can restore without the password, and it also opens the backups of encrypted volumes.")
			return err
		})
	})
}
