package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
)

// explainUsage replaces cobra's usage errors with errors that show the correct usage. It
// also makes flags accept common spellings of values, such as "yes" or "10Gi".
func explainUsage(root *cobra.Command) {
	help.Tarn.ExplainMistakes(root)
	for _, c := range leaves(root) {
		if c.Hidden {
			continue
		}
		config.AcceptForms(c.Flags())
		valid := c.Args
		c.Args = func(c *cobra.Command, args []string) error { return explainArguments(c, args, valid) }
	}
}

func explainArguments(c *cobra.Command, args []string, valid cobra.PositionalArgs) error {
	if valid == nil || valid(c, args) == nil {
		return nil
	}
	for n, arg := range slices.Backward(args) {
		if valid(c, args[:n]) != nil {
			continue
		}
		advice := fmt.Sprintf("the usage is `%s`", c.UseLine())
		if _, isBool := input.Bool(arg); isBool {
			advice = "join a switch and its value with =, as in --FLAG=" + arg
		} else if n == 0 && c.Flags().Lookup("driver-name") != nil {
			advice = "pass a configuration file with --config FILE, and separate the values of a flag with commas"
		}
		return fmt.Errorf("unexpected argument %q: %s", arg, advice)
	}
	return fmt.Errorf("an argument is missing: the usage is `%s`", c.UseLine())
}

// readConfig loads the configuration and prints its warnings to standard error.
func readConfig(c *cobra.Command, flags *config.Flags) (config.Config, error) {
	cfg, err := flags.Load()
	for _, warning := range cfg.Warnings {
		c.PrintErrln("tarn: warning:", warning)
	}
	return cfg, err
}
