package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/version"
)

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the Tarn version, the commit and the supported CSI versions",
		Example: `  tarn version`,
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(c.OutOrStdout(), "tarn", versionText())
			return err
		},
	}
}

func versionText() string {
	text := version.Version + " serving csi.v0 (0.2.0) and csi.v1"
	if version.Commit != "" {
		text += ", commit " + version.Commit
	}
	return text
}
