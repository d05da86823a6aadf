package unpack

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxDepth limits the folders that are open at one time.
const maxDepth = 512

// notOnWindows matches the names that Windows refuses, changes, or reads as a path, a stream or a device. See
// "Naming Files, Paths, and Namespaces" in its manual.
var notOnWindows = regexp.MustCompile(`(?i)[\x00-\x1f\\:*?"<>|]|[. ]$|^(con|conin\$|conout\$|prn|aux|nul|(com|lpt)[0-9¹²³]) *(\.|$)`)

// splitName returns the components of a relative path that only descends. system is a value of runtime.GOOS.
func splitName(path, system string) ([]string, error) {
	names := slices.DeleteFunc(strings.Split(path, "/"), func(name string) bool { return name == "" || name == "." })
	switch {
	case strings.HasPrefix(path, "/") || slices.Contains(names, ".."):
		return nil, errors.New("its path leaves the folder")
	case len(names) > maxDepth:
		return nil, fmt.Errorf("its path has more than %d levels", maxDepth)
	case system == "windows" && (!utf8.ValidString(path) || slices.ContainsFunc(names, notOnWindows.MatchString)):
		return nil, errors.New("its name is not allowed on Windows")
	}
	return names, nil
}

// staysWithin reports whether a link's target is inside the given number of folders around the link. It accepts ".."
// only at the start, because in "a/..", a can be another link.
func staysWithin(target string, levels int, system string) bool {
	for target += "/"; strings.HasPrefix(target, "../"); levels-- {
		target = target[len("../"):]
	}
	_, err := splitName(target, system)
	return levels > 0 && err == nil
}
