package inputs

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
)

// Checkout is the state of a working tree at one moment, with its uncommitted changes.
type Checkout struct {
	files map[string]file
	// packages has the files of each Go package, including those in subdirectories such as testdata.
	packages map[string][]string
	// loose has the files outside all packages.
	loose []string
}

type file struct {
	sum          [sha256.Size]byte
	isExecutable bool
	references
}

// Read reads all files of a working tree that git does not ignore.
func Read(tree string) (*Checkout, error) {
	list := exec.Command("git", "-C", tree, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	list.Stderr = os.Stderr
	names, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("cannot list the files of %s: %w", tree, err)
	}
	c := &Checkout{files: map[string]file{}, packages: map[string][]string{}}
	for name := range strings.FieldsFuncSeq(string(names), func(r rune) bool { return r == 0 }) {
		f, err := readFile(filepath.Join(tree, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue // a deletion that is not staged yet
		} else if err != nil {
			return nil, err
		}
		c.files[name] = f
		// A package in deploy only embeds files, which the release and the tests also read directly.
		if strings.HasSuffix(name, ".go") && !isWithin(name, "deploy") {
			c.packages[path.Dir(name)] = []string{}
		}
	}
	for name := range c.files {
		c.assign(name)
	}
	return c, nil
}

// assign gives a file to the nearest package above it.
func (c *Checkout) assign(name string) {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if files, isPackage := c.packages[dir]; isPackage {
			c.packages[dir] = append(files, name)
			return
		}
	}
	c.loose = append(c.loose, name)
}

func readFile(name string) (file, error) {
	info, statErr := os.Stat(name)
	text, err := os.ReadFile(name)
	if err = errors.Join(statErr, err); err != nil {
		return file{}, err
	}
	f := file{sum: sha256.Sum256(text), isExecutable: info.Mode()&0o100 != 0}
	switch {
	case strings.HasSuffix(name, ".go"):
		f.references, err = referencesOfGo(name, text)
	case f.isExecutable || strings.HasSuffix(name, ".sh"):
		f.references = referencesOfScript(text)
	}
	return f, err
}
