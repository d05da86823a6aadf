package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/cli/plugin"
	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// visibleCommands returns the commands of a tree by their paths without the program.
func visibleCommands(c *cobra.Command) map[string]*cobra.Command {
	all := map[string]*cobra.Command{strings.TrimSpace(strings.TrimPrefix(c.CommandPath(), c.Root().CommandPath())): c}
	for _, sub := range c.Commands() {
		for path, found := range visibleCommands(sub) {
			if !found.Hidden {
				all[path] = found
			}
		}
	}
	return all
}

func TestEveryPluginCommandHasValidExamples(t *testing.T) {
	for _, c := range visibleCommands(plugin.Root(nil)) {
		if !strings.Contains(c.Example, c.CommandPath()) {
			t.Errorf("%s has no example", c.CommandPath())
		}
		for line := range strings.Lines(c.Example) {
			list, err := markdown.Split(line)
			if err != nil || len(list) != 1 || !strings.HasPrefix(line, "  kubectl tarn ") {
				t.Errorf("%q is not one command of the plugin: %v", line, err)
			} else if err := validateBelow(plugin.Root(nil), list[0][2:], true); err != nil {
				t.Errorf("%q: %v", line, err)
			}
		}
	}
}

func TestHelpOfBothProgramsIsComplete(t *testing.T) {
	for _, root := range []*cobra.Command{rootCommand(), plugin.Root(nil)} {
		for _, c := range visibleCommands(root) {
			if text := c.Long + c.Example; c.Short == "" || strings.Contains(text, "{tarn}") || strings.Contains(text, "{VOLUME}") {
				t.Errorf("%s has no summary, or a placeholder:\n%s", c.CommandPath(), text)
			}
			c.Flags().VisitAll(func(f *pflag.Flag) {
				if f.Usage == "" && !f.Hidden {
					t.Errorf("%s --%s has no description", c.CommandPath(), f.Name)
				}
			})
		}
	}
}

func TestPluginHasEachWarningOfTarn(t *testing.T) {
	warningOf := func(c *cobra.Command) string {
		_, rest, _ := strings.Cut(c.Long, "Warning: ")
		warning, _, _ := strings.Cut(rest, "\n\n")
		return warning
	}
	plugin, tarn := visibleCommands(plugin.Root(nil)), visibleCommands(rootCommand())
	for path, c := range plugin {
		if same := tarn[path]; same != nil && warningOf(same) != warningOf(c) {
			t.Errorf("%s warns %q instead of %q", c.CommandPath(), warningOf(c), warningOf(same))
		}
		if asksFirst := c.Flags().Lookup("yes") != nil; asksFirst && warningOf(c) == "" {
			t.Errorf("%s asks for confirmation, but its help has no warning", c.CommandPath())
		}
	}
	for path, want := range map[string]string{"protect": "destroys the snapshots or backups", "rollback": "since the snapshot is lost", "import": "safety snapshot"} {
		if got := warningOf(plugin[path]); !strings.Contains(got, want) {
			t.Errorf("%s warns %q", path, got)
		}
	}
}

func TestPluginDescribesPassedFlagsAsTarnDoes(t *testing.T) {
	tarn := visibleCommands(rootCommand())
	for path, c := range visibleCommands(plugin.Root(nil)) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			hasOwnMeaning := path == "import" || slices.Contains([]string{"all", "output"}, f.Name)
			if f.Annotations[plugin.PassedAnnotation] != nil && !hasOwnMeaning && tarn[path].Flag(f.Name).Usage != f.Usage {
				t.Errorf("%s --%s has two descriptions: take it from pkg/cli/help", path, f.Name)
			}
		})
	}
}

func TestPluginNamesTheHostForTheCommandsThatItLacks(t *testing.T) {
	plugin := visibleCommands(plugin.Root(nil))
	for path := range visibleCommands(rootCommand()) {
		if plugin[path] != nil {
			continue
		}
		err := validateUnknown(strings.Fields(path))
		_, rest, _ := strings.Cut(err, "run `tarn ")
		if named, _, found := strings.Cut(rest, "` on the storage host"); !found || !strings.HasPrefix(path+" ", named+" ") {
			t.Errorf("kubectl tarn %s: %s: add it to hostCommands in pkg/cli/help", path, err)
		}
	}
}

// validateUnknown returns the plugin's message for a command line that it does not run.
func validateUnknown(args []string) string {
	c, rest, err := plugin.Root(nil).Find(args)
	if err == nil {
		err = c.ValidateArgs(rest)
	}
	if err == nil {
		return "no error"
	}
	return err.Error()
}
