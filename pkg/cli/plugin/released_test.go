package plugin

import (
	"fmt"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/test/released"
)

// A global flag is recorded once, for the root.
func TestReleasedCommandsAndFlags(t *testing.T) {
	var commands, flags []string
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		name := c.CommandPath()
		commands = append(commands, name)
		for _, alias := range c.Aliases {
			commands = append(commands, c.Parent().CommandPath()+" "+alias)
		}
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			flags = append(flags, fmt.Sprintf("%s: --%s=%s", name, f.Name, f.DefValue))
			if f.Shorthand != "" {
				flags = append(flags, fmt.Sprintf("%s: -%s for --%s", name, f.Shorthand, f.Name))
			}
		})
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	root := Root(nil)
	root.InitDefaultVersionFlag()
	visit(root)
	released.Check(t, "plugin-command", commands)
	released.Check(t, "plugin-flag", flags)
}
