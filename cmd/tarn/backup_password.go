package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
)

func backupPasswordCommand() *cobra.Command {
	return &cobra.Command{
		Use:  "password",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(c.OutOrStdout(), secrets.NewPassword())
			return err
		},
	}
}
