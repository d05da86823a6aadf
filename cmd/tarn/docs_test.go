package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/cli/plugin"
	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// Every documented tarn command has a valid subcommand, flags and arguments.
func TestDocumentedCommandLinesAreValid(t *testing.T) {
	docs, err := markdown.Read("../..")
	if err != nil {
		t.Fatal(err)
	}
	lines := 0
	for _, d := range docs {
		for _, b := range d.Blocks {
			if !slices.Contains([]string{"console", "sh", "indented"}, b.Language) {
				continue
			}
			commands, err := b.Commands()
			if err != nil {
				t.Errorf("%s: %v", d.Path, err)
			}
			for _, c := range commands {
				if err := validatePluginLine(c.Argv, true); err != nil {
					t.Errorf("%s:%d: %q: %v", d.Path, c.Line, c.Argv, err)
				}
				args, ours := tarnArgs(c.Argv)
				if !ours {
					continue
				}
				lines++
				if err := validateCommandLine(args, true); err != nil {
					t.Errorf("%s:%d: tarn %q: %v", d.Path, c.Line, args, err)
				}
			}
		}
		for _, s := range d.Spans {
			if err := validatePluginLine(strings.Fields(s), false); err != nil {
				t.Errorf("%s: `%s`: %v", d.Path, s, err)
			}
			if !strings.HasPrefix(s, "tarn ") {
				continue
			}
			list, err := markdown.Split(s)
			if err != nil {
				t.Errorf("%s: %v", d.Path, err)
				continue
			}
			// Inline code may omit the arguments.
			if err := validateCommandLine(list[0][1:], false); err != nil {
				t.Errorf("%s: `%s`: %v", d.Path, s, err)
			}
		}
	}
	if lines < 5 {
		t.Errorf("only %d lines were found", lines)
	}
}

// tarnArgs returns the arguments of a tarn command, also behind sudo, ssh or kubectl
// exec.
func tarnArgs(argv []string) ([]string, bool) {
	at := 0
	switch argv[0] {
	case "sudo":
		at = 1
	case "ssh":
		at = 2
	case "kubectl":
		if at = slices.Index(argv, "--") + 1; at == 0 {
			return nil, false
		}
	}
	if at >= len(argv) || !slices.Contains([]string{"tarn", "bin/tarn", "/tarn"}, argv[at]) {
		return nil, false
	}
	return argv[at+1:], true
}

// validateCommandLine validates arguments without running the command. If whole is set, all
// required arguments must be present.
func validateCommandLine(args []string, whole bool) error {
	return validateBelow(rootCommand(), args, whole)
}

// validatePluginLine is like validateCommandLine for `kubectl tarn`. It accepts the lines of all other programs.
func validatePluginLine(argv []string, whole bool) error {
	if len(argv) < 3 || argv[0] != "kubectl" || argv[1] != "tarn" || argv[2] == "--help" || argv[2] == "COMMAND" {
		return nil
	}
	return validateBelow(plugin.Root(nil), argv[2:], whole)
}

func TestWrongPluginLinesAreRefused(t *testing.T) {
	for _, line := range []string{"serve", "pool drain", "status --verbose", "clone data", "backup run"} {
		if validatePluginLine(strings.Fields("kubectl tarn "+line), true) == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}

func validateBelow(root *cobra.Command, args []string, whole bool) error {
	c, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	if c == root {
		return errors.New("there is no subcommand")
	}
	if err := c.ParseFlags(rest); err != nil && !errors.Is(err, pflag.ErrHelp) {
		return err
	}
	if !whole {
		return nil
	}
	if asked := c.Flags().Lookup("help"); asked != nil && asked.Changed {
		return nil
	}
	if err := c.ValidateArgs(c.Flags().Args()); err != nil {
		return fmt.Errorf("arguments: %w", err)
	}
	return errors.Join(c.ValidateRequiredFlags(), c.ValidateFlagGroups())
}

func TestWrongCommandLinesAreRefused(t *testing.T) {
	for line, right := range map[string]bool{
		"tarn volumes --pv-yaml --storage-class nfs=a":      true,
		"sudo tarn orphans --remove":                        true,
		"bin/tarn serve --help":                             true,
		"ssh host tarn check":                               true,
		"kubectl -n tarn exec a -c b -- /tarn key worker-1": true,
		"tarn volumes --pv-yaml --json":                     false,
		"tarn volume":                                       false,
		"tarn":                                              false,
		"tarn check --verbose":                              false,
		"tarn unpublish tank/a":                             false,
		"sudo tarn volumes tank/a":                          false,
		"tarn serve --operation-timeout=soon":               false,
		"kubectl -n tarn exec a -- tarn nothing":            false,
		"ssh host tarn adopt":                               false,
	} {
		args, ours := tarnArgs(strings.Fields(line))
		if !ours {
			t.Errorf("%q is not seen", line)
			continue
		}
		if err := validateCommandLine(args, true); (err == nil) != right {
			t.Errorf("%q: %v", line, err)
		}
	}
	for _, line := range []string{"install bin/tarn a", "kubectl get tarn", "systemctl restart tarn"} {
		if args, ours := tarnArgs(strings.Fields(line)); ours {
			t.Errorf("%q is taken for tarn %q", line, args)
		}
	}
}
