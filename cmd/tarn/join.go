package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/signal"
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

// joinTimeout also covers the work of `tarn init`.
const joinTimeout = 30 * time.Minute

func joinCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "join [TOKEN]",
		Short: "Connect a machine outside the cluster",
		Long: `Connect this machine with a token from "tarn machines invite". Pass the token on
standard input, or as the argument. The machine gets its own certificate, its keys
and its settings. The command then does the work of "tarn init".

A running daemon stops for some seconds, and mounted volumes keep working.
The command is safe to repeat.`,
		Example: "  tarn join < token.txt",
		Args:    cobra.MaximumNArgs(1),
	}
	var r join.Request
	c.Flags().BoolVar(&r.Start, "start", true, "stop and start Tarn's units")
	c.Flags().BoolVar(&r.ReplaceCA, "replace-ca", false, "leave the CA that this machine has joined before")
	c.Flags().DurationVar(&r.Timeout, "timeout", 4*time.Minute, "how long to wait for the call of a router or the first host")
	file := c.Flags().String("config", config.DefaultFile, "with --start=false: configuration file")
	c.RunE = func(c *cobra.Command, args []string) error {
		input := c.InOrStdin()
		if isTerminal(os.Stdin) {
			input = strings.NewReader("") // do not wait at a terminal; Parse then returns usage advice
		}
		ctx, cancel := context.WithTimeout(c.Context(), joinTimeout)
		defer cancel()
		if *file != config.DefaultFile && r.Start {
			return errors.New("the units read " + config.DefaultFile + ": omit --config, or pass --start=false")
		}
		return joinByToken(ctx, thisHost(*file, c.OutOrStdout()), r, args, input, c.OutOrStdout())
	}
	return c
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
