package main

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
)

// settingsHint replaces the list of configuration flags in every command but serve.
const settingsHint = `The configuration flags of "tarn serve" also apply; see "tarn serve --help".`

// addGroup adds commands that the help lists under one title.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, c := range commands {
		c.GroupID = title
		root.AddCommand(c)
	}
}

// leaves returns the commands below root that are no mere groups.
func leaves(root *cobra.Command) []*cobra.Command {
	var list []*cobra.Command
	for _, c := range root.Commands() {
		if !help.IsGroup(c) {
			list = append(list, c)
		}
		list = append(list, leaves(c)...)
	}
	return list
}

// shortenHelp makes the help of each command list the command's own flags. Only serve also lists
// the configuration flags.
func shortenHelp(root *cobra.Command) {
	for _, c := range leaves(root) {
		c.SetUsageFunc(printUsage)
	}
}

func listsSettings(c *cobra.Command) bool { return c.CommandPath() == "tarn serve" }

// splitFlags separates a command's own flags, which include --config, from the flags that override
// the configuration file.
func splitFlags(c *cobra.Command) (own, settings *pflag.FlagSet) {
	known := pflag.NewFlagSet("known", pflag.ContinueOnError)
	if c.Flags().Lookup("driver-name") != nil {
		config.Bind(known)
	}
	own, settings = pflag.NewFlagSet("own", pflag.ContinueOnError), pflag.NewFlagSet("settings", pflag.ContinueOnError)
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Name != "config" && known.Lookup(f.Name) != nil {
			settings.AddFlag(f)
		} else {
			own.AddFlag(f)
		}
	})
	return own, settings
}

func printUsage(c *cobra.Command) error {
	own, settings := splitFlags(c)
	text := fmt.Sprintf("Usage:\n  %s\n\nExamples:\n%s\n\nFlags:\n%s", c.UseLine(), c.Example, help.FlagUsages(own))
	switch {
	case listsSettings(c):
		text += "\nConfiguration flags (these override the --config file):\n" + help.FlagUsages(settings)
	case settings.HasFlags():
		text += "\n" + settingsHint + "\n"
	}
	_, err := fmt.Fprint(c.OutOrStderr(), text)
	return err
}
