package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/google/licensecheck"
)

// noticesName is the name of the third-party notices in the packages and the image.
const noticesName = "THIRD-PARTY-NOTICES"

// legalFile matches the files that a license requires a binary distribution to reproduce.
var legalFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)([._-][\w-]+)?(\.txt|\.md)?$`)

// library is a module that is linked into the binaries.
type library struct {
	path, version string
	legal         files    // by their path in the module
	licenses      []string // SPDX identifiers
}

// findLibraries returns the libraries of a program. It fails if the license of a library is unknown.
func (r *release) findLibraries(name string, systems ...string) (libraries []library, err error) {
	byPath := map[string]*library{}
	for _, system := range systems {
		for _, arch := range r.arches {
			list, err := goFor(system, arch, "list", "-buildvcs=false", "-tags=disable_pgv", "-deps", "-json=Dir,Module", "./cmd/"+name)
			if err != nil {
				return nil, err
			}
			if err := readPackages(list, byPath); err != nil {
				return nil, err
			}
		}
	}
	version, err := output("hack/go", "env", "GOVERSION")
	if err != nil {
		return nil, err
	}
	// Some distributions remove LICENSE from GOROOT. The Go project's other modules have the same text.
	byPath["stdlib"] = &library{path: "stdlib", version: strings.TrimPrefix(version, "go")}
	if sys := byPath["golang.org/x/sys"]; sys != nil {
		byPath["stdlib"].legal = sys.legal
	}
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		if err := byPath[path].identifyLicenses(); err != nil {
			return nil, err
		}
		libraries = append(libraries, *byPath[path])
	}
	return libraries, nil
}

// readPackages adds the modules in the output of `go list`. A package can have a license of its
// own, so the function reads every directory from the package up to the module's root.
func readPackages(list string, byPath map[string]*library) error {
	for decoder := json.NewDecoder(strings.NewReader(list)); decoder.More(); {
		var p struct {
			Dir    string
			Module struct {
				Path, Version, Dir string
				Main               bool
			}
		}
		if err := decoder.Decode(&p); err != nil {
			return err
		}
		m := p.Module
		if m.Path == "" || m.Main {
			continue
		}
		if byPath[m.Path] == nil {
			byPath[m.Path] = &library{path: m.Path, version: m.Version, legal: files{}}
		}
		for dir := p.Dir; len(dir) >= len(m.Dir); dir = filepath.Dir(dir) {
			if err := byPath[m.Path].readLegalFiles(m.Dir, dir); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *library) readLegalFiles(root, dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() || !legalFile.MatchString(e.Name()) || filepath.Ext(e.Name()) == ".go" {
			continue
		}
		path := filepath.Join(dir, e.Name())
		if l.legal[strings.TrimPrefix(path, root+"/")], err = os.ReadFile(path); err != nil {
			return err
		}
	}
	return nil
}

func (l *library) identifyLicenses() error {
	for _, text := range l.legal {
		for _, match := range licensecheck.Scan(text).Match {
			// A link to a license grants nothing, and SPDX has no identifier for Go's patent grant.
			if !match.IsURL && match.ID != "GooglePatentsFile" {
				l.licenses = append(l.licenses, match.ID)
			}
		}
	}
	slices.Sort(l.licenses)
	if l.licenses = slices.Compact(l.licenses); len(l.licenses) == 0 {
		return fmt.Errorf("the module %s has no known license in %q: check whether Tarn may include it", l.path, l.legal.names())
	}
	return nil
}

// notices returns the licenses and notices of all libraries as one text.
func (r *release) notices() []byte { return noticesOf(r.libraries) }

func noticesOf(libraries []library) []byte {
	text := []byte("Tarn includes the following Go modules. \"stdlib\" is the standard library of Go.\n")
	for _, l := range libraries {
		for _, name := range l.legal.names() {
			text = fmt.Appendf(text, "\n%s\n%s %s: %s\n\n%s\n", strings.Repeat("=", 80), l.path, l.version, name, bytes.TrimRight(l.legal[name], "\r\n"))
		}
	}
	return text
}
