package help

import (
	"testing"

	"github.com/spf13/pflag"
)

func TestSwitchIsListedWithoutAValue(t *testing.T) {
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	flags.BoolP("yes", "y", false, "skip the confirmation")
	flags.String("to", "", "write into a `FILE`")
	const want = "      --to FILE   write into a FILE\n  -y, --yes       skip the confirmation\n"
	if got := FlagUsages(flags); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
