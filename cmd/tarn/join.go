package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/command/client"
	"github.com/tarn-csi/tarn/pkg/command/join"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// joinTimeout is long enough to pull the four sidecar images.
const joinTimeout = 30 * time.Minute

func joinCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "join [API-SERVER]",
		Short: "Connect a storage host outside the cluster to Kubernetes",
		Long: `Connect this storage host to a Kubernetes cluster.

First install the Helm chart with controller.enabled=false. The chart then creates
the Secret tarn-controller-token. Pass that Secret to this command as YAML on
standard input. To get the YAML, run:

  kubectl -n tarn get secret tarn-controller-token -o yaml

The command checks the token, stores it in /etc/tarn and lets nodes fetch their CHAP
keys. It extracts missing CSI sidecars from their images with podman or docker. It
then restarts Tarn and the sidecars.

With --router, the host becomes one of several behind Tarn's router, and needs no
API server and no sidecars. Pass the host certificate and the master key instead:

  kubectl -n tarn get secret tarn-directory-host tarn-master-key -o yaml

The command stores them, stops the sidecars of an earlier join, restarts Tarn, and
prints the entry for the chart's value router.pools.

Both forms are safe to repeat.`,
		Example: `  tarn join https://192.0.2.1:6443 < tarn-controller-token.yaml
  tarn join --router < secrets.yaml`,
	}
	port := c.Flags().Int64("key-service-port", 19806, "port of the key service, through which the controller gives nodes their iSCSI (CHAP) keys; 0 disables it")
	start := c.Flags().Bool("start", true, "restart the units, after installing the sidecars or, with --router, stopping them")
	router := c.Flags().Bool("router", false, "join a cluster that has a router, with a certificate in place of a token")
	c.MarkFlagsMutuallyExclusive("router", "key-service-port")
	c.Args = func(c *cobra.Command, args []string) error {
		if *router {
			return cobra.ExactArgs(0)(c, args)
		}
		return cobra.ExactArgs(1)(c, args)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		input := c.InOrStdin()
		if isTerminal(os.Stdin) {
			input = strings.NewReader("") // do not wait at a terminal; Read then returns usage advice
		}
		ctx, cancel := context.WithTimeout(c.Context(), joinTimeout)
		defer cancel()
		if *router {
			return joinRouter(ctx, input, *start, c.OutOrStdout())
		}
		credentials, err := join.Read(args[0], input)
		if err != nil {
			return err
		}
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

func joinRouter(ctx context.Context, input io.Reader, start bool, out io.Writer) error {
	secrets, err := join.ReadSecrets(input)
	if err != nil {
		return err
	}
	host := join.Host{
		ConfigFile: config.DefaultFile,
		Runner:     run.New(quiet.Logger()),
		Volumes: func(ctx context.Context, cfg config.Config) ([]report.Entry, error) {
			volumes, err := client.OpenPassive(cfg, quiet.Logger())
			if err != nil {
				return nil, err
			}
			return volumes.Observer().Inventory(ctx)
		},
		Ping: func(ctx context.Context, cfg config.Config) error {
			_, err := client.CompareWithDaemon(ctx, cfg)
			return err
		},
	}
	return host.JoinRouter(ctx, secrets, start, out)
}
