// Package version identifies the build of the running program.
package version

import (
	"cmp"
	_ "embed"
	"regexp"
	"runtime/debug"
	"strings"
)

//go:embed VERSION
var versionFile string

// Version and Commit identify the build. The linker can set them. Otherwise Version comes from the file
// VERSION, and Commit from the information that Go records in the binary. Commit is empty if it is unknown.
var (
	Version string
	Commit  string
)

func init() {
	Version = cmp.Or(Version, "v"+strings.TrimSpace(versionFile))
	if info, ok := debug.ReadBuildInfo(); ok {
		Commit = cmp.Or(Commit, commitOf(info))
	}
}

var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`)

// commitOf returns the commit that Go has recorded in the binary. `go install MODULE@VERSION`
// records no VCS information. In that case, the commit is known only if the module's version
// is a pseudo-version, which ends in the commit's hash.
func commitOf(info *debug.BuildInfo) string {
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value[:min(12, len(s.Value))]
		}
	}
	if match := pseudoVersion.FindStringSubmatch(info.Main.Version); match != nil {
		return match[1]
	}
	return ""
}
