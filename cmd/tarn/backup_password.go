package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/backup/secrets"
)

func backupPasswordCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "password",
		Short: "Print a random password for a new repository",
		Long: `Print a random password that needs no quotes in a file, a Secret or a shell. The
command needs no configuration and stores nothing. Write the password down, and
set it as RESTIC_PASSWORD in the secrets of a new target.`,
		Example: `  tarn backup password`,
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(c.OutOrStdout(), secrets.NewPassword())
			return err
		},
	}
}
