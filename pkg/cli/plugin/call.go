package plugin

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
)

// call is one run of a command.
type call struct {
	command
	cmd  *cobra.Command
	kube *kubectl.Client
	// args starts with one argument for each of volumes.
	args      []string
	volumes   []reference
	namespace string
	// added holds the flags for Tarn that the plugin has derived.
	added []string

	installations []*install.Installation
	installation  *install.Installation
	target        *install.Target
}

func newCall(spec command, cmd *cobra.Command, args []string, signals chan<- os.Signal) *call {
	c := &call{command: spec, cmd: cmd, args: args}
	// A command's own --as hides the global flag, which then stays unset.
	flags := formatFlags(cmd.Root().PersistentFlags(), kubectlValues+" "+kubectlSwitches)
	if user := c.flag("kube-as"); user != "" {
		flags = append(flags, "--as="+user)
	}
	c.kube = &kubectl.Client{Flags: flags, Context: c.flag("context"), Messages: os.Stderr, Interrupts: signals}
	if install.TerminalOf(os.Stdin) != nil {
		c.kube.Terminal = os.Stdin
	}
	return c
}

// flag returns the last value of a flag, or "".
func (c *call) flag(name string) string {
	list := values(givenValues(c.cmd.Flags(), name))
	return list.String()
}

func (c *call) isOn(name string) bool { return c.flag(name) == "true" }

// wantsData reports whether the user has chosen an output format.
func (c *call) wantsData() bool { return c.flag("output") != "" || c.isOn("json") }

func (c *call) note(text string) { c.cmd.PrintErrln("kubectl tarn:", terminal.EscapeLine(text)) }

func (c *call) pin(ctx context.Context) error {
	namespace, err := c.kube.Pin(ctx)
	c.namespace = cmp.Or(c.flag("namespace"), namespace)
	return err
}

func (c *call) execute(ctx context.Context) error {
	if c.is(offline) {
		return c.run(c, ctx)
	}
	if err := c.pin(ctx); err != nil {
		return err
	}
	if c.flag("snapshot") != "" {
		c.traits |= live
	}
	if c.isOn("decision") { // it is about the claim's name, whichever volume the claim has now
		c.traits, c.run = c.traits&^live, nil
	}
	if c.isReplacement() {
		c.traits, c.run = c.traits|live, (*call).replace
	}
	if c.isOn("pv-yaml") {
		c.scope, c.traits = optionalNamespace, 0
	}
	if err := c.selectVolumes(ctx); err != nil {
		return err
	}
	if c.run != nil {
		return c.run(c, ctx)
	}
	return c.pass(ctx)
}

// tarnArgs returns the command line for the pod. "--" keeps a name or a path from being read as a flag.
func (c *call) tarnArgs(flags ...string) []string {
	args := slices.Concat(strings.Fields(c.path), formatFlags(c.cmd.Flags(), c.passed), c.added, flags)
	if slices.ContainsFunc(c.args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		args = append(args, "--")
	}
	return append(args, c.args...)
}

// pass connects the command to the user's streams. Only a command that reads its input gets it, because the
// plugin would otherwise take the input of a pager or a shell loop.
func (c *call) pass(ctx context.Context) error {
	if err := c.connect(ctx); err != nil {
		return err
	}
	s := podexec.Streams{Out: os.Stdout}
	canAsk := c.cmd.Flags().Lookup("yes") != nil && c.path != "backup restore" // the plugin itself asks about a replacement
	confirms := canAsk && !c.isOn("yes") && !c.isOn("dry-run")
	if confirms {
		s.In = os.Stdin
	}
	return c.runTarn(ctx, s)
}

// runTarn runs the command in the connected pod. s.Err defaults to stderr.
func (c *call) runTarn(ctx context.Context, s podexec.Streams, flags ...string) error {
	if s.Err == nil {
		s.Err = os.Stderr
	}
	status, err := c.target.Run(ctx, c.tarnArgs(flags...), s)
	if err == nil && status != 0 {
		return exitStatus(status)
	}
	return err
}

func (c *call) recoverVolumes(ctx context.Context) error {
	for _, id := range givenValues(c.cmd.Flags(), "from-cluster") {
		c.added = append(c.added, "--cluster="+id)
	}
	return c.pass(ctx)
}

// hasFinished reports whether the result of runTarn stands for a command that ran to its end.
func hasFinished(err error) bool {
	_, hasStatus := errors.AsType[exitStatus](err)
	return err == nil || hasStatus
}
