package node

import (
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// withClassOptions returns the options for a capability with mount flags. These flags replace the
// class's parameter mountOptions, unless they are only the SELinux label that the kubelet adds.
func withClassOptions(flags []string, parameter string) []string {
	isLabel := func(option string) bool { return strings.HasPrefix(option, "context=") }
	given := input.MountOptions(flags...)
	if len(given) == 0 || slices.ContainsFunc(given, func(option string) bool { return !isLabel(option) }) {
		return flags
	}
	return append(slices.DeleteFunc(input.MountOptions(parameter), isLabel), given...)
}

// parseOptions splits and validates lists of mount options. It omits "ro" and "rw" from the
// returned options, because the caller must combine them with other read-only settings. The
// readOnly result is true if the lists contain an "ro" that no later "rw" overrides. Errors
// never include option values.
func parseOptions(lists []string) (options []string, readOnly bool, err error) {
	all := input.MountOptions(lists...)
	if err := input.CheckMountOptions(all); err != nil {
		return nil, false, err
	}
	for _, o := range all {
		if o == "ro" || o == "rw" {
			readOnly = o == "ro"
		} else {
			options = append(options, o)
		}
	}
	return options, readOnly, nil
}
