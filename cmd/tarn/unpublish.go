package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/config"
)

func unpublishCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "unpublish VOLUME NODE",
		Short: "Revoke a node's access to a volume",
		Long: `Revoke a node's access to a volume and end its session. NODE is a node name or ID.
VOLUME is an ID, a UUID, the name of a PersistentVolume, or NAMESPACE/CLAIM.

Use this command if the orchestrator has lost its record of the attachment (in
Kubernetes, the VolumeAttachment). A node that still uses the volume gets I/O errors.
A pod with local access cannot be cut off, so the command refuses unless --force kills it.

The command calls the daemon at --endpoint, or works directly on the pool if no
daemon is running.`,
		Example: `  tarn unpublish tank/pvc-1 worker-1 --config /etc/tarn/tarn.yaml`,
		Args:    cobra.ExactArgs(2),
	}
	flags := config.Bind(c.Flags())
	force := c.Flags().Bool("force", false, "kill the processes on the storage host that use a local volume")
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(c.Context(), cfg.OperationTimeout)
		defer cancel()
		node, err := client.Unpublish(ctx, cfg, quiet.Logger(), strings.TrimSpace(args[0]), strings.TrimSpace(args[1]), *force)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "volume %s is not published to %s any more\n", args[0], node)
		return err
	}
	return c
}
