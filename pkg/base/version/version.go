// Package version identifies the build of the running program.
package version

import (
	"cmp"
	"regexp"
	"runtime/debug"
)

// Version and Commit identify the build. The linker can set them. Otherwise they come from
// the information that Go records in the binary. Commit is empty if it is unknown.
var (
	Version string
	Commit  string
)

func init() {
	var version, commit string
	if info, ok := debug.ReadBuildInfo(); ok {
		version, commit = identifyBuild(info)
	}
	Version, Commit = cmp.Or(Version, version, "dev"), cmp.Or(Commit, commit)
}

var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`)

// identifyBuild returns the version and commit that Go has recorded in the binary. `go install
// MODULE@VERSION` records no VCS information. In that case, the commit is known only if the
// version is a pseudo-version, which ends in the commit's hash.
func identifyBuild(info *debug.BuildInfo) (version, commit string) {
	if info.Main.Version != "(devel)" {
		version = info.Main.Version
	}
	if match := pseudoVersion.FindStringSubmatch(version); match != nil {
		commit = match[1]
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			commit = s.Value[:min(12, len(s.Value))]
		}
	}
	return version, commit
}
