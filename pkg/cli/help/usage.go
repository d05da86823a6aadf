package help

import "github.com/spf13/pflag"

// lineWidth is the column at which the descriptions of flags wrap.
const lineWidth = 100

// plainValue hides a value's method IsBoolFlag, for which pflag appends "[=true|false]" to a switch.
type plainValue struct{ pflag.Value }

// FlagUsages returns the list of flags for a command's help.
func FlagUsages(flags *pflag.FlagSet) string {
	shown := pflag.NewFlagSet("shown", pflag.ContinueOnError)
	shown.SortFlags = flags.SortFlags
	flags.VisitAll(func(f *pflag.Flag) {
		copied := *f
		if f.Value.Type() == "bool" {
			copied.Value = plainValue{f.Value}
		}
		shown.AddFlag(&copied)
	})
	return shown.FlagUsagesWrapped(lineWidth)
}
