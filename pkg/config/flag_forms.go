package config

import (
	"fmt"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// AcceptForms makes flags accept the same spellings as the configuration file, such as "yes"
// or "10Gi". Bind calls AcceptForms. If you add flags after Bind, call AcceptForms again.
func AcceptForms(set *pflag.FlagSet) {
	set.VisitAll(func(f *pflag.Flag) {
		if _, done := f.Value.(*typedFlag); done {
			return
		}
		switch f.Value.Type() {
		case "bool", "int64", "uint16", "duration":
			f.Value = &typedFlag{Value: f.Value, name: f.Name}
		}
	})
}

// typedFlag converts a value to its canonical form before pflag parses it.
type typedFlag struct {
	pflag.Value
	name string
}

// Set implements pflag.Value.
func (f *typedFlag) Set(text string) error {
	var value any
	var ok bool
	var want string
	switch f.Type() {
	case "bool":
		value, ok = input.Bool(text)
		want = input.WantBool
	case "duration":
		value, ok = input.Duration(text)
		want = input.WantDuration
	default:
		literal, err := strconv.ParseInt(text, 0, 64)
		value, want = readNumber(f.name, text, literal, err == nil)
		ok = want == ""
	}
	if !ok {
		return fmt.Errorf("it must be %s", want)
	}
	return f.Value.Set(fmt.Sprint(value))
}
