package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/command/join"
	"github.com/tarn-csi/tarn/pkg/config"
)

// joinTimeout is long enough to pull the four sidecar images.
const joinTimeout = 30 * time.Minute

func joinCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "join API-SERVER",
		Short: "Connect a storage host outside the cluster to Kubernetes",
		Long: `Connect this storage host to a Kubernetes cluster.

First install the Helm chart with controller.enabled=false. The chart then creates
the Secret tarn-controller-token. Pass that Secret to this command as YAML on
standard input. To get the YAML, run:

  kubectl -n tarn get secret tarn-controller-token -o yaml

The command checks the token, stores it in /etc/tarn and lets nodes fetch their CHAP
keys. It extracts missing CSI sidecars from their images with podman or docker. It
then restarts Tarn and the sidecars. The command is safe to repeat.`,
		Example: `  tarn join https://192.0.2.1:6443 < tarn-controller-token.yaml`,
		Args:    cobra.ExactArgs(1),
	}
	port := c.Flags().Int64("key-service-port", 19806, "port of the key service, through which the controller gives nodes their iSCSI (CHAP) keys; 0 disables it")
	start := c.Flags().Bool("start", true, "install the sidecars and restart the units")
	c.RunE = func(c *cobra.Command, args []string) error {
		input := c.InOrStdin()
		if _, err := unix.IoctlGetTermios(int(os.Stdin.Fd()), unix.TCGETS); err == nil {
			input = strings.NewReader("") // do not wait at a terminal; Read then returns usage advice
		}
		credentials, err := join.Read(args[0], input)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(c.Context(), joinTimeout)
		defer cancel()
		dir := filepath.Dir(config.DefaultFile)
		if err := credentials.Store(ctx, dir, *port); err != nil {
			return err
		}
		if _, err := fmt.Fprintln(c.OutOrStdout(), "stored the cluster's credentials in", dir); err != nil || !*start {
			return err
		}
		if err := join.Start(ctx, run.New(quiet.Logger()), join.SidecarDir); err != nil {
			return err
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), "started Tarn and the sidecars")
		return err
	}
	return c
}
