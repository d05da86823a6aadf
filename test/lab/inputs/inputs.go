// Package inputs finds the files of a checkout that a long test depends on. Its result, or the disks that it has
// prepared, can be reused until one of them changes.
//
// A missed input would let an untested change into a release, so a file counts unless a rule shows that it cannot
// matter. For example, the Makefile, the chart and the scripts of the guests always count. These are the rules:
//   - A file of a Go package counts only if the test or one of the programs imports that package, under any build tag.
//   - Test files and testdata count only in the packages under test, or if those name them.
//   - A page counts only if the test, one of its helpers or a script names it outside a comment.
//   - The settings of CI and of the linters never count, and neither does the comparison with another driver.
package inputs

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// programs are built or run by nearly every long test, which does not import them.
var programs = []string{"cmd", "hack/csi-call", "hack/nfs-read", "hack/release", "test/lab/burst", "test/lab/writer", "test/lab/vm"}

var unrelated = []string{".ci", ".github", ".golangci.yml", ".shellcheckrc", "hack/compare/run", "hack/compare/in-guest"}

// Hash returns a hash of the names, modes and contents of Files.
func (c *Checkout) Hash(tested ...string) (string, error) {
	names, err := c.Files(tested...)
	sum := sha256.New()
	for _, name := range names {
		sum.Write(fmt.Appendf(nil, "%q %t %x\n", name, c.files[name].isExecutable, c.files[name].sum))
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), err
}

// Files returns the sorted inputs of the tests in some packages, such as "test/system/join".
func (c *Checkout) Files(tested ...string) ([]string, error) {
	s := selection{Checkout: c, tested: tested, visited: map[string]bool{}, chosen: map[string]bool{}}
	for _, dir := range tested {
		if c.packages[dir] == nil {
			return nil, fmt.Errorf("the checkout has no Go package %s", dir)
		}
		s.addPackage(dir)
	}
	for dir := range c.packages {
		if isWithin(dir, programs...) {
			s.addPackage(dir)
		}
	}
	for _, name := range c.loose {
		if isPage(name) || isWithin(name, unrelated...) {
			continue
		}
		s.chosen[name] = true
		if isWithin(name, "hack") {
			s.addNamedPages(name)
		}
	}
	return slices.Sorted(maps.Keys(s.chosen)), nil
}

// selection collects the result of Files.
type selection struct {
	*Checkout
	tested          []string
	visited, chosen map[string]bool
}

func (s selection) addPackage(dir string) {
	if s.visited[dir] {
		return
	}
	s.visited[dir] = true
	isTested := slices.Contains(s.tested, dir)
	for _, name := range s.packages[dir] {
		if !isTested && (strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/testdata/")) {
			continue
		}
		s.chosen[name] = true
		for _, imported := range s.files[name].imports {
			s.addPackage(imported)
		}
		// The product names pages only in its messages.
		if isTested || isWithin(dir, "test") && !slices.Contains(listsOfPaths, dir) {
			s.addNamedPages(name)
			s.addNamedData(name)
		}
	}
}

// listsOfPaths are the helpers that name files without making their importers depend on them.
var listsOfPaths = []string{"test/lab/inputs", "test/lab/markdown"}

// addNamedPages adds the pages that a file names. A name that fits no page is probably completed at run time, as
// in "docs/" + topic + ".md", so it adds all pages.
func (s selection) addNamedPages(reader string) {
	for _, word := range s.files[reader].words {
		if !strings.HasSuffix(word, ".md") {
			continue
		}
		places := []string{word, path.Join("docs", word), path.Join(path.Dir(reader), word)}
		if !s.addAll(func(name string) bool { return slices.Contains(places, name) }) {
			s.addAll(isPage)
		}
	}
}

// addNamedData adds the testdata of other packages that a file names.
func (s selection) addNamedData(reader string) {
	for _, word := range s.files[reader].words {
		if before, _, isData := strings.Cut(word, "/testdata"); isData {
			s.addAll(func(name string) bool {
				return isWithin(name, path.Join(before, "testdata"), path.Join(path.Dir(reader), before, "testdata"))
			})
		}
	}
}

func (s selection) addAll(matches func(name string) bool) (found bool) {
	for name := range s.files {
		if matches(name) {
			s.chosen[name], found = true, true
		}
	}
	return found
}

func isPage(name string) bool { return strings.HasSuffix(name, ".md") || isWithin(name, "docs/images") }

func isWithin(name string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") })
}
