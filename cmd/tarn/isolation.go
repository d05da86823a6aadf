package main

import (
	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/node/isolate"
)

// restoreIsolationCommand returns the hidden command of tarn-isolation.service. It reads no configuration,
// because that of a node's pod is not on the host.
func restoreIsolationCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "restore-isolation PATTERN",
		Short:  "Load the last rules that have isolated the pods of this node, from the matching state directories",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE:   func(_ *cobra.Command, args []string) error { return isolate.Restore(args[0]) },
	}
}
