package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/join"
	"github.com/tarn-csi/tarn/pkg/cli/setup"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/token"
)

// joinTimeout is long enough to pull the four sidecar images.
const joinTimeout = 30 * time.Minute

func joinCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "join [TOKEN | API-SERVER]",
		Short: "Connect a machine outside the cluster",
		Long: `Connect this machine with a token from "tarn machines invite". Pass the token on
standard input, or as the argument. The machine gets its own certificate, its keys
and its settings. The command then does the work of "tarn init".

A running daemon stops for some seconds, and mounted volumes keep working.

With API-SERVER, the host runs the CSI sidecars itself, and needs no router.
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

All forms are safe to repeat.`,
		Example: `  tarn join < token.txt
  tarn join https://192.0.2.1:6443 < tarn-controller-token.yaml
  tarn join --router < secrets.yaml`,
	}
	port := c.Flags().Int64("key-service-port", 19806, "port of the key service, through which the controller gives nodes their iSCSI (CHAP) keys; 0 disables it")
	start := c.Flags().Bool("start", true, "restart the units, after installing the sidecars or, with --router, stopping them")
	router := c.Flags().Bool("router", false, "join a cluster that has a router, with a shared certificate")
	var r join.Request
	c.Flags().BoolVar(&r.ReplaceCA, "replace-ca", false, "with a token: leave the CA that this machine has joined before")
	c.Flags().DurationVar(&r.Timeout, "timeout", 4*time.Minute, "with a token: how long to wait for the call of a router or the first host")
	file := c.Flags().String("config", config.DefaultFile, "with a token and --start=false: configuration file")
	c.MarkFlagsMutuallyExclusive("router", "key-service-port")
	c.Args = func(c *cobra.Command, args []string) error {
		if *router {
			return cobra.ExactArgs(0)(c, args)
		}
		return cobra.MaximumNArgs(1)(c, args)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		input := c.InOrStdin()
		if isTerminal(os.Stdin) {
			input = strings.NewReader("") // do not wait at a terminal; Read then returns usage advice
		}
		ctx, cancel := context.WithTimeout(c.Context(), joinTimeout)
		defer cancel()
		hasToken := !*router && (len(args) == 0 || token.Resembles(args[0]))
		if *file != config.DefaultFile && (*start || !hasToken) {
			return errors.New("the units read " + config.DefaultFile + ": omit --config, or pass a token and --start=false")
		}
		if r.Start = *start; hasToken {
			return joinByToken(ctx, thisHost(*file, c.OutOrStdout()), r, args, input, c.OutOrStdout())
		}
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
	return thisHost(config.DefaultFile, out).JoinRouter(ctx, secrets, start, out)
}

// joinByToken reads the token from the argument, or else from input.
func joinByToken(ctx context.Context, host join.Host, r join.Request, args []string, input io.Reader, out io.Writer) error {
	const maxTokenBytes = 4 << 10
	if len(args) > 0 {
		input = strings.NewReader(args[0])
	}
	text, err := io.ReadAll(io.LimitReader(input, maxTokenBytes))
	if err != nil {
		return err
	}
	if r.Token, err = token.Parse(string(text)); err != nil {
		return err
	}
	// A lost ssh connection must not leave the daemon stopped.
	signal.Notify(make(chan os.Signal, 1), unix.SIGHUP, unix.SIGPIPE)
	return host.Join(ctx, r, out)
}

func thisHost(configFile string, out io.Writer) join.Host {
	return join.Host{
		ConfigFile: configFile,
		Listen:     net.Listen,
		SetUp: func(ctx context.Context, newPools []string) error {
			return setup.Run(ctx, setup.Options{Yes: true, NewPools: newPools}, run.New(quiet.Logger()), strings.NewReader(""), out)
		},
		Runner: run.New(quiet.Logger()),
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
}
