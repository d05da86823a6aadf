package browse

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	maxPaths        = 100
	maxPathBytes    = 4096
	maxPatternBytes = 255
)

// Query selects files. Its JSON fields must stay compatible.
type Query struct {
	// Paths start at the volume's root. They are bytes, because JSON would change a string that is not UTF-8.
	Paths [][]byte `json:"paths"`
	// AsArchive selects a tar stream instead of a list.
	AsArchive bool `json:"asArchive,omitempty"`
	// Pattern is a glob for the last part of a listed path. It implies Recursive.
	Pattern   string `json:"pattern,omitempty"`
	Recursive bool   `json:"recursive,omitempty"`
	// Plaintext accepts an encrypted volume.
	Plaintext bool `json:"plaintext,omitempty"`
}

// Check returns fault.Invalid for a bad path or pattern.
func (q Query) Check() error {
	if len(q.Paths) == 0 || len(q.Paths) > maxPaths {
		return fault.New(fault.Invalid, "%d paths are given: pass 1 to %d, or their directory", len(q.Paths), maxPaths)
	}
	for _, raw := range q.Paths {
		if p := string(raw); p == "" || len(p) > maxPathBytes || strings.Contains(p, "\x00") || slices.Contains(strings.Split(p, "/"), "..") {
			return fault.New(fault.Invalid, `path %q is invalid: give a path from the volume's root, without ".." and with at most %d bytes`, volume.Printable(p), maxPathBytes)
		}
	}
	if _, err := path.Match(q.Pattern, ""); err != nil || len(q.Pattern) > maxPatternBytes || strings.Contains(q.Pattern, "/") {
		return fault.New(fault.Invalid, "--name is %q; it must be a pattern for a name without its directory, such as '*.pdf'", volume.Printable(q.Pattern))
	}
	return nil
}

// CheckEncryption refuses an encrypted volume unless the query accepts it.
func (q Query) CheckEncryption(isEncrypted bool) error {
	if isEncrypted && !q.Plaintext {
		return fault.New(fault.Precondition, "the volume is encrypted: pass --plaintext to read its names and files")
	}
	return nil
}

// cleanPaths returns the paths for a Tree. It omits those within another path, which an archive would have twice.
func (q Query) cleanPaths() (paths []string) {
	contains := func(outer, inner string) bool { return outer == "." || strings.HasPrefix(inner+"/", outer+"/") }
	for _, raw := range q.Paths {
		p := path.Clean("./" + string(raw))
		if !slices.ContainsFunc(paths, func(other string) bool { return contains(other, p) }) {
			paths = append(slices.DeleteFunc(paths, func(other string) bool { return contains(p, other) }), p)
		}
	}
	return paths
}

// Answer sends the selected files of a tree.
func (q Query) Answer(ctx context.Context, tree Tree, send Send) error {
	if err := q.Check(); err != nil {
		return err
	}
	if q.AsArchive {
		return pack(ctx, tree, q.cleanPaths(), send)
	}
	for _, p := range q.cleanPaths() {
		if err := q.list(ctx, tree, p, send); err != nil {
			return err
		}
	}
	return nil
}

func missingError(path string) error {
	return fault.New(fault.NotFound, "%q does not exist, or is behind a symbolic link: give a path from the volume's root, or search with `tarn files list --name`", path)
}
