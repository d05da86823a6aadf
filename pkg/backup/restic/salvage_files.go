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

// SalvageFiles is like RestoreFiles, but omits each file that lacks a piece, and each directory whose list is lost.
// It names them, also with an IncompleteError. No restored file has a gap.
func (r *Repository) SalvageFiles(ctx context.Context, id string, m Mount, p Progress) (lost []string, _ error) {
	l, err := r.findLoss(ctx, id, "/"+filesName)
	if err != nil {
		return nil, err
	}
	for omitted := slices.Concat(l.dirs, l.files); ; {
		var blob string
		c := command{args: []string{"--include-file=/dev/stdin"}, stdin: exclusions(omitted), onStderr: func(line string) {
			if m := unknownBlobPattern().FindStringSubmatch(line); m != nil {
				blob = m[1]
			}
		}}
		err := r.restoreFiles(ctx, id, c, m, p)
		if blob == "" {
			return namesOf(omitted), err
		}
		// findLoss names only the first of several equal directories, which a tree of hard links can have.
		if omitted, err = r.addUsers(ctx, id, blob, omitted); err != nil {
			return nil, err
		}
	}
}

// addUsers appends the files that have a piece. It fails unless one of them is new.
func (r *Repository) addUsers(ctx context.Context, id, blob string, paths []string) ([]string, error) {
	known, isKnown := len(paths), map[string]bool{}
	for _, path := range paths {
		isKnown[string([]rune(path))] = true // JSON replaces the bytes that are not UTF-8
	}
	compare := func(*output) error {
		if len(paths) == known {
			return fmt.Errorf("cannot find the file with the lost piece %.8s: fetch the other files with `tarn files get`", blob)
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
		names = append(names, shorten(strings.TrimPrefix(path, "/"+filesName))+" ("+LostCause+")")
	}
	return names
}
