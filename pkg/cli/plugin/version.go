package plugin

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/version"
)

const versionTimeout = 15 * time.Second

func versionCommand(signals chan<- os.Signal) *cobra.Command {
	cmd := &cobra.Command{Use: "version", Args: cobra.NoArgs}
	onlyClient := cmd.Flags().Bool("client", false, "do not contact the cluster")
	cmd.RunE = func(*cobra.Command, []string) error {
		if _, err := fmt.Fprintln(os.Stdout, cmd.Root().Name(), version.Version); err != nil || *onlyClient {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), versionTimeout)
		defer cancel()
		c := newCall(command{path: "version", traits: inspects}, cmd, nil, signals)
		if err := c.execute(ctx); err != nil {
			c.note("cannot read the cluster's version: " + err.Error())
		}
		return nil
	}
	return cmd
}
