package restic

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/lazy"
)

var (
	unknownBlobPattern = lazy.Regexp(`Unknown blob ([0-9a-f]{64})`)
	foundPathPattern   = lazy.Regexp(`"path":("(?:[^"\\]|\\.)*")`)
)

// SalvageFiles is like RestoreFiles, but writes zeros in place of the lost pieces of a file. It omits each file without
// another piece, and each directory whose list is lost. It names all of that, also with an IncompleteError. recorded is
// the result of PiecesIn. For a file with zeros, SalvageFiles adds a snapshot, for which it needs restic's exclusive lock.
func (r *Repository) SalvageFiles(ctx context.Context, id string, recorded Pieces, m Mount, p Progress) (lost []string, _ error) {
	l, err := r.findLoss(ctx, id, "/"+filesName)
	if err != nil {
		return nil, err
	}
	partial, err := r.writePartial(ctx, id, l, recorded, m)
	if err != nil {
		return nil, err
	}
	lost, omitted := partsOf(partial, l.files)
	for omitted = slices.Concat(l.dirs, omitted); ; {
		var blob string
		c := command{args: []string{"--overwrite=if-changed", "--include-file=/dev/stdin"}, stdin: exclusions(omitted), onStderr: func(line string) {
			if m := unknownBlobPattern().FindStringSubmatch(line); m != nil {
				blob = m[1]
			}
		}}
		err := r.restoreFiles(ctx, id, c, m, p)
		if blob == "" {
			return append(lost, namesOf(omitted)...), err
		}
		// findLoss names only the first of several equal directories, which a tree of hard links can have.
		if omitted, err = r.addUsers(ctx, id, blob, omitted); err != nil {
			return nil, err
		}
	}
}

// partsOf names the lost ranges of the partial files under each of their hard links, and returns the other damaged paths.
func partsOf(partial []*damagedFile, damaged []string) (names, others []string) {
	byPath := map[string]*damagedFile{}
	for _, f := range partial {
		byPath[f.path] = f
		for _, path := range f.links {
			byPath[path] = f
		}
	}
	for _, path := range damaged {
		f := byPath[path]
		if f == nil {
			others = append(others, path)
			continue
		}
		for _, part := range f.lost().Names(LostCause) {
			names = append(names, shortPath(path)+", "+part)
		}
	}
	return names, others
}

// addUsers appends the files that have a piece. It fails unless one of them is new.
func (r *Repository) addUsers(ctx context.Context, id, blob string, paths []string) ([]string, error) {
	known, isKnown := len(paths), map[string]bool{}
	for _, path := range paths {
		isKnown[asInJSON(path)] = true
	}
	compare := func(*output) error {
		if len(paths) == known {
			return fmt.Errorf("cannot find the file with the lost piece %.8s: choose another backup with --at", blob)
		}
		return nil
	}
	_, err := r.read(ctx, compare, source{command{args: []string{"find", "--json", "--snapshot=" + id, "--blob", blob}, isRead: true}, func(stdout io.Reader) error {
		text, err := io.ReadAll(stdout) // notes on lost directories interrupt the JSON
		if err != nil {
			return err
		}
		for _, m := range foundPathPattern().FindAllSubmatch(text, -1) {
			var path string
			if err := json.Unmarshal(m[1], &path); err != nil {
				return fmt.Errorf("cannot read the output of restic find: %w", err)
			}
			if !isKnown[path] {
				isKnown[path] = true
				paths = append(paths, path)
			}
		}
		return nil
	}})
	return paths, err
}

// exclusions returns a file of patterns that reject exactly these paths. restic trims each line and expands variables,
// but not within a character class. A line cannot contain a line feed, so its class names all other characters.
func exclusions(paths []string) []byte {
	patterns := []byte("\n") // an empty stdin would be no pipe
	for _, path := range paths {
		pattern := alteredPattern().ReplaceAllString(globEscaper.Replace(path), "[$0]")
		patterns = fmt.Appendln(patterns, "!"+strings.ReplaceAll(pattern, "[\n]", "[^\x01-\t\v-\U0010ffff]"))
	}
	return patterns
}

func namesOf(paths []string) (names []string) {
	for _, path := range paths {
		names = append(names, shortPath(path)+" ("+LostCause+")")
	}
	return names
}

func shortPath(stored string) string { return shorten(strings.TrimPrefix(stored, "/"+filesName)) }

// asInJSON replaces the bytes that are not UTF-8.
func asInJSON(path string) string { return string([]rune(path)) }
