package main

import (
	"cmp"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/version"
)

// manCommand returns the hidden command with which packagers generate the man pages.
func manCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "man DIRECTORY",
		Short:  "Write the man pages into a directory",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			c.Root().DisableAutoGenTag = true
			shortenPages(c.Root())
			return doc.GenManTree(c.Root(), &doc.GenManHeader{Section: "8", Source: "Tarn " + version.Version, Manual: "System Administration"}, args[0])
		},
	}
}

// shortenPages leaves the configuration flags to the page of serve. It hides them only here,
// because the shells do not complete a hidden flag.
func shortenPages(root *cobra.Command) {
	for _, c := range leaves(root) {
		switch _, settings := splitFlags(c); {
		case listsSettings(c):
			c.Long += "\n\nThe flags override the configuration file, which tarn.yaml(5) describes."
		case settings.HasFlags():
			settings.VisitAll(func(f *pflag.Flag) { f.Hidden = true })
			c.Long = cmp.Or(c.Long, c.Short) + "\n\nThe configuration flags of tarn-serve(8) also apply."
		}
	}
}
