package inputs

import (
	"fmt"
	"os"
	"path/filepath"
)

// Images identifies the builds of the disk images that match a pattern. The same scripts build a different image
// once Debian has new packages, so the checkout does not determine it. Hashing gigabytes would take too long.
// The identity survives a move of the cache.
func Images(pattern string) (identity string, _ error) {
	names, err := filepath.Glob(pattern)
	for _, name := range names {
		info, err := os.Stat(name)
		if err != nil {
			return "", err
		}
		identity += fmt.Sprintln(filepath.Base(filepath.Dir(name)), info.Size(), info.ModTime().UnixNano())
	}
	return identity, err
}
