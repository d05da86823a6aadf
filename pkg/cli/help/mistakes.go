package help

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// hostCommands lists the commands of `tarn` that the plugin lacks. A group stands for all its commands.
var hostCommands = []string{
	"adopt", "demo", "ha", "init", "join", "key", "kms", "orphans", "serve", "unpublish",
	"keys export", "keys import", "keys rekey", "keys rewrap", "keys status", "keys verify",
	"pool accept", "pool discard", "pool drain", "pool forget", "pool migrate", "pool promote", "pool resend", "pool restore", "pool sync", "pool verify",
}

// ExplainMistakes makes an unknown command or a wrong flag an error that shows the correct usage, in the whole tree
// of root. Without a command, root and each group print their help.
func (p Program) ExplainMistakes(root *cobra.Command) {
	p.explainBelow(root)
	// Cobra adds its command help to the tree again when the program runs.
	root.InitDefaultHelpCmd()
	helpCommand := root.Commands()[slices.IndexFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == "help" })]
	root.RemoveCommand(helpCommand)
	helpCommand.Args = func(_ *cobra.Command, args []string) error {
		topic, rest, err := root.Find(args)
		if err != nil || !IsGroup(topic) {
			return err
		}
		return topic.ValidateArgs(rest)
	}
}

func (p Program) explainBelow(root *cobra.Command) {
	root.SetFlagErrorFunc(p.explainFlag)
	root.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	root.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return fmt.Errorf("unknown command %q: %s", args[0], p.adviseOnCommand(c, args[0]))
	}
	for _, c := range root.Commands() {
		if IsGroup(c) {
			p.explainBelow(c)
		}
	}
}

// IsGroup reports whether the first argument of a command can only be a subcommand.
func IsGroup(c *cobra.Command) bool { return c.HasSubCommands() && !strings.Contains(c.Use, " ") }

func (p Program) adviseOnCommand(parent *cobra.Command, typed string) string {
	var advice []string
	if path := join(" ", pathOf(parent), typed); p == Plugin && slices.Contains(hostCommands, path) {
		advice = append(advice, fmt.Sprintf("run `%s %s` on the storage host", Tarn, path))
	}
	if meant := meantCommands(parent, typed); len(meant) > 0 {
		advice = append(advice, "use "+describeCommands(meant))
	}
	switch {
	case len(advice) > 0:
		return strings.Join(advice, ", or ")
	case parent.HasParent():
		return fmt.Sprintf("use `%s` with one of %s", parent.CommandPath(), listCommands(parent))
	}
	return fmt.Sprintf("use one of %s, as in %s", listCommands(parent), p.firstCommand())
}

func (p Program) firstCommand() string {
	if p == Plugin {
		return "`kubectl tarn status`"
	}
	return "`tarn serve --config FILE`"
}

func (p Program) explainFlag(c *cobra.Command, err error) error {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		cause := invalid.Unwrap()
		if invalid.GetFlag().Value.Type() == "bool" {
			cause = errors.New("it must be " + input.WantBool)
		}
		return fmt.Errorf("--%s is %q; %w", invalid.GetFlag().Name, invalid.GetValue(), cause)
	}
	if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		_, usage := pflag.UnquoteUsage(missing.GetFlag())
		return errors.New(join(": ", "--"+missing.GetFlag().Name+" needs a value", usage))
	}
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		return p.explainUnknownFlag(c, unknown)
	}
	return referToHelp(c, err)
}

func (p Program) explainUnknownFlag(c *cobra.Command, unknown *pflag.NotExistError) error {
	if IsGroup(c) {
		// A mistyped subcommand makes its valid flags look unknown, so it is the real mistake.
		if err := c.ValidateArgs(c.Flags().Args()); err != nil {
			return err
		}
	}
	typed := "--" + unknown.GetSpecifiedName()
	if short, _, _ := strings.Cut(unknown.GetSpecifiedShortnames(), "="); short != "" {
		typed = "-" + short
	}
	var names []string
	c.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	switch nearest := input.Nearest(typed, names); {
	case nearest != "":
		return fmt.Errorf("unknown flag: %s: use --%s", typed, nearest)
	case !c.HasParent():
		return fmt.Errorf("%w: begin with a command, as in %s or `%s version`", unknown, p.firstCommand(), p)
	case IsGroup(c):
		return fmt.Errorf("%w: add one of the commands that `%s --help` lists", unknown, c.CommandPath())
	}
	return referToHelp(c, unknown)
}

func referToHelp(c *cobra.Command, err error) error {
	return fmt.Errorf("%w: see `%s --help`", err, c.CommandPath())
}
