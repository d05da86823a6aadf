package main

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/podexec"
)

// remoteConsole describes the user's terminal if `kubectl tarn` has started this process. Otherwise it is nil.
var remoteConsole *podexec.Console

// The time zone must be set before any goroutine reads it.
func init() {
	var err error
	if remoteConsole, err = podexec.InheritedConsole(); remoteConsole != nil {
		time.Local, err = time.LoadLocationFromTZData("Local", remoteConsole.Zone)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "tarn: cannot use the terminal and the time zone of the plugin:", err)
		os.Exit(1)
	}
}

func remoteCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "remote",
		Short:  "Run one command for the kubectl plugin",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			program, err := os.Executable()
			if err != nil {
				return err
			}
			// A broken connection must not end this process before it has ended its child.
			signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE, syscall.SIGHUP)
			return podexec.Serve(c.Context(), os.Stdin, os.Stdout, program)
		},
	}
}
