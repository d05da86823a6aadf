// Package plugin is the command line of `kubectl tarn`. It turns claims and namespaces into the arguments of
// tarn commands, and handles the files of the user's computer. The commands themselves run in a pod.
package plugin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/base/version"
	"github.com/tarn-csi/tarn/pkg/cli/help"
)

// interruptedStatus is the exit status that shells report after Ctrl-C.
const interruptedStatus = 130

// exitStatus is the failure of a remote command, which has already printed its message.
type exitStatus int

func (e exitStatus) Error() string { return fmt.Sprint("exit status ", int(e)) }

// Main runs the plugin with the arguments and streams of the process, and returns its exit status.
func Main() int {
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		interrupt()
		<-signals
		os.Exit(interruptedStatus) // this closes kubectl's input, which ends the remote command
	}()
	// A closed terminal can send SIGHUP twice, so that signal must not count as a second Ctrl-C.
	if isUnderNohup := signal.Ignored(syscall.SIGHUP); !isUnderNohup {
		ctx, _ = signal.NotifyContext(ctx, syscall.SIGHUP)
	}
	enableControlSequences()
	root, args := Root(signals), os.Args[1:]
	if strings.HasPrefix(filepath.Base(os.Args[0]), "kubectl_complete-") {
		args = append([]string{cobra.ShellCompRequestCmd}, args...)
	}
	root.SetArgs(args)
	err := checkImpersonation(root, args)
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	if status, ok := err.(exitStatus); ok || err == nil { //nolint:errorlint // a wrapped status has a message to print
		return int(status)
	}
	root.PrintErrln("kubectl tarn:", terminal.Escape(err.Error()))
	return 1
}

// checkImpersonation refuses an --as that stands before a command with its own --as, where it reads like kubectl's.
func checkImpersonation(root *cobra.Command, args []string) error {
	at := slices.IndexFunc(args, func(arg string) bool { return arg == "--as" || strings.HasPrefix(arg, "--as=") })
	c, _, err := root.Find(args)
	if err == nil && at >= 0 && at < slices.Index(args, c.Name()) && c.LocalNonPersistentFlags().Lookup("as") != nil {
		return errors.New("--as is ambiguous here: put it after the command to name the new claim, or impersonate with --kube-as")
	}
	return nil
}

// Root returns the tree of commands. signals is the channel on which the process receives os.Interrupt.
func Root(signals chan<- os.Signal) *cobra.Command {
	root := &cobra.Command{
		Use:           "kubectl-tarn",
		Annotations:   map[string]string{cobra.CommandDisplayNameAnnotation: string(help.Plugin)},
		Version:       version.Version,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetVersionTemplate("{{.Name}} {{.Version}}\n")
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages ", " | flagUsages "))
	bindGlobalFlags(root.PersistentFlags())
	groups := map[string]*cobra.Command{}
	for _, spec := range commands {
		group, name, isNested := strings.Cut(spec.path, " ")
		if !isNested {
			groups[group] = spec.build(spec.path, signals)
			root.AddCommand(groups[group])
			continue
		}
		if groups[group] == nil {
			groups[group] = &cobra.Command{Use: group}
			root.AddCommand(groups[group])
		}
		groups[group].AddCommand(spec.build(name, signals))
	}
	root.AddCommand(versionCommand(signals))
	help.Plugin.Describe(root)
	help.Plugin.ExplainMistakes(root)
	registerCompletions(root)
	return root
}

func (c command) build(name string, signals chan<- os.Signal) *cobra.Command {
	built := &cobra.Command{Use: strings.TrimSpace(name + " " + c.operands), Args: c.checkOperands, ValidArgsFunction: c.completeOperand}
	bindFlags(built.Flags(), c.passed, map[string][]string{PassedAnnotation: {"true"}})
	bindFlags(built.Flags(), c.own, nil)
	if c.scope != wholeCluster && c.scope != oneNamespace || c.path == "trash list" {
		built.Flags().BoolP("all-namespaces", "A", false, "select the claims of all namespaces")
	}
	built.RunE = func(cmd *cobra.Command, args []string) error {
		return newCall(c, cmd, args, signals).execute(cmd.Context())
	}
	return built
}

func (c command) checkOperands(cmd *cobra.Command, args []string) error {
	most := len(strings.Fields(c.operands))
	if len(args) < most-strings.Count(c.operands, "[") || len(args) > most && !strings.Contains(c.operands, "...") || slices.Contains(args, "") {
		return fmt.Errorf("the arguments are %q, but the usage is `%s`", args, cmd.UseLine())
	}
	return newCall(c, cmd, args, nil).checkSelection()
}

func (c command) isVolume(operand int) bool {
	return strings.Contains(c.operands, "CLAIM...") || operand == 0 && strings.Contains(c.operands, "CLAIM")
}

// cobra keeps the functions of all templates in one map, without a lock.
func init() { cobra.AddTemplateFunc("flagUsages", help.FlagUsages) }
