package nfs

import (
	"slices"
	"strings"
)

// Options returns Tarn's default mount options followed by the user's options. A default is
// omitted if the user overrides it.
//
// The default "hard" makes applications wait while the server restarts. The alternative,
// "soft", can corrupt data (nfs(5)). The default "vers=4.2" needs only one port and supports
// sparse files and server-side copy.
//
// Tarn sets no other options, because the kernel's defaults are suitable. On a hard mount,
// timeo and retrans never cause I/O to fail. The server requires the default resvport unless
// the export is "insecure". The kernel negotiates rsize and wsize, and derives proto from
// the address.
func Options(userFlags []string) []string {
	var options []string
	if !hasOption(userFlags, "hard", "soft", "softerr") {
		options = append(options, "hard")
	}
	if !hasOption(userFlags, "vers", "nfsvers", "minorversion", "v2", "v3", "v4", "v4.0", "v4.1", "v4.2") {
		options = append(options, "vers=4.2")
	}
	return append(options, userFlags...)
}

// hasOption reports whether flags contains any of the named options. Each flag may be a
// comma-separated list.
func hasOption(flags []string, names ...string) bool {
	for _, flag := range flags {
		for option := range strings.SplitSeq(flag, ",") {
			name, _, _ := strings.Cut(strings.TrimSpace(option), "=")
			if slices.Contains(names, name) {
				return true
			}
		}
	}
	return false
}
