package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
)

// explainUsage replaces cobra's usage errors with errors that show the correct usage. It
// also makes flags accept common spellings of values, such as "yes" or "10Gi".
func explainUsage(root *cobra.Command) {
	root.SetFlagErrorFunc(explainFlag)
	var names []string
	for _, c := range root.Commands() {
		if c.Hidden {
			continue
		}
		names = append(names, c.Name())
		if c.HasSubCommands() {
			explainUsage(c)
			continue
		}
		config.AcceptForms(c.Flags())
		valid := c.Args
		c.Args = func(c *cobra.Command, args []string) error { return explainArguments(c, args, valid) }
	}
	slices.Sort(names)
	root.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	root.Args = func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		if meant := meantCommands(root, args[0]); len(meant) > 0 {
			return fmt.Errorf("unknown command %q: use %s", args[0], describeCommands(meant))
		}
		if root.HasParent() {
			return fmt.Errorf("unknown command %q: use `%s` with one of %s", args[0], root.CommandPath(), strings.Join(names, ", "))
		}
		return fmt.Errorf("unknown command %q: use one of %s, as in `tarn serve --config FILE`", args[0], strings.Join(names, ", "))
	}
}

func explainArguments(c *cobra.Command, args []string, valid cobra.PositionalArgs) error {
	if valid == nil || valid(c, args) == nil {
		return nil
	}
	for n := len(args) - 1; n >= 0; n-- {
		if valid(c, args[:n]) != nil {
			continue
		}
		advice := fmt.Sprintf("the usage is `%s`", c.UseLine())
		if _, isBool := input.Bool(args[n]); isBool {
			advice = "join a switch and its value with =, as in --FLAG=" + args[n]
		} else if n == 0 && c.Flags().Lookup("driver-name") != nil {
			advice = "pass a configuration file with --config FILE, and separate the values of a flag with commas"
		}
		return fmt.Errorf("unexpected argument %q: %s", args[n], advice)
	}
	return fmt.Errorf("an argument is missing: the usage is `%s`", c.UseLine())
}

func explainFlag(c *cobra.Command, err error) error {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return fmt.Errorf("--%s is %q; %w", invalid.GetFlag().Name, invalid.GetValue(), invalid.Unwrap())
	}
	if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		return fmt.Errorf("--%s needs a value: %s", missing.GetFlag().Name, missing.GetFlag().Usage)
	}
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if c.HasSubCommands() {
			// A mistyped subcommand makes its valid flags look unknown. Check the subcommand first, so
			// that the error points to the real mistake.
			if err := c.ValidateArgs(c.Flags().Args()); err != nil {
				return err
			}
			if c.HasParent() {
				return fmt.Errorf("%w: add one of the commands that `%s --help` lists", err, c.CommandPath())
			}
			return fmt.Errorf("%w: begin with a command, as in `tarn serve --config FILE` or `tarn version`", err)
		}
		typed := "--" + unknown.GetSpecifiedName()
		if short, _, _ := strings.Cut(unknown.GetSpecifiedShortnames(), "="); short != "" {
			typed = "-" + short
		}
		var names []string
		c.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
		if nearest := input.Nearest(typed, names); nearest != "" {
			return fmt.Errorf("unknown flag: %s: use --%s", typed, nearest)
		}
	}
	return fmt.Errorf("%w: see `%s --help`", err, c.CommandPath())
}

// readConfig loads the configuration and prints its warnings to standard error.
func readConfig(c *cobra.Command, flags *config.Flags) (config.Config, error) {
	cfg, err := flags.Load()
	for _, warning := range cfg.Warnings {
		c.PrintErrln("tarn: warning:", warning)
	}
	return cfg, err
}
