// Package lazy delays work until a feature is used.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp returns a function that compiles the pattern at its first call, and panics if the pattern is invalid.
// Use it for the large patterns of optional features. A repetition such as {1,200} compiles to thousands of
// objects, which every garbage collection would scan.
func Regexp(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}
