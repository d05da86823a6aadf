package input

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// MountOptions splits comma-separated mount options and trims blanks around names and
// values. Like mount(8), it does not split inside double quotes, because a quoted SELinux
// context can contain commas.
func MountOptions(lists ...string) []string {
	var options []string
	for _, list := range lists {
		quoted := false
		for _, option := range strings.FieldsFunc(list, func(r rune) bool {
			quoted = quoted != (r == '"')
			return r == ',' && !quoted
		}) {
			name, value, assigned := strings.Cut(option, "=")
			if option = strings.Trim(name, " \t"); assigned {
				option += "=" + strings.Trim(value, " \t")
			}
			if option != "" {
				options = append(options, option)
			}
		}
	}
	return options
}

var (
	// operations lists the options that make mount(8) do something other than a normal mount.
	operations = []string{"bind", "rbind", "move", "remount", "loop"}
	quotedText = regexp.MustCompile(`"[^"]*"`)
)

// CheckMountOptions rejects options that are invalid for every volume. Options can contain
// secrets, so errors identify a malformed option by its position and do not quote it.
func CheckMountOptions(options []string) error {
	sloppy := slices.Contains(options, "sloppy")
	for i, option := range options {
		name, _, _ := strings.Cut(option, "=")
		switch {
		case strings.ContainsFunc(option, func(r rune) bool { return r < ' ' || r == 0x7f }):
			return fault.New(fault.Invalid, "mount option %d contains a control character: write the options on one line, as in noatime,nodev", i+1)
		case slices.Contains(operations, name):
			return fault.New(fault.Invalid, "%q cannot be given as a mount option: leave it out", name)
		case sloppy || name == "comment" || strings.HasPrefix(Word(name), "x-"):
			// Skip the syntax checks below. mount(8) accepts any text in comment and x-* options, and
			// "sloppy" makes it ignore unknown options.
		case strings.HasPrefix(name, "-"):
			return fault.New(fault.Invalid, "mount option %d begins with a dash: write the options without -o, as in noatime,nodev", i+1)
		case name == "" || strings.ContainsAny(name, "[]'"):
			return fault.New(fault.Invalid, "mount option %d has no valid name: write the options without brackets and quotes, as in noatime,nodev", i+1)
		case strings.ContainsAny(quotedText.ReplaceAllString(option, ""), " ;"):
			return fault.New(fault.Invalid, "mount option %d contains a blank or a semicolon: separate options with commas, as in noatime,nodev", i+1)
		}
	}
	return nil
}
