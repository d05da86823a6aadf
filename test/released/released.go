// Package released compares the program's interfaces with interfaces.txt, the record of those that
// users may rely on. Each line has a kind and an entry. The tests beside the code derive the entries.
package released

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const file = "test/released/interfaces.txt"

var add = flag.Bool("record", false, "add new interfaces to "+file+"; use with -p 1")

// Check fails unless the record has exactly the given entries of a kind. With -record, it adds the
// new entries. It never removes an entry.
func Check(t *testing.T, kind string, entries []string) {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	if err := errors.Join(err, compare(filepath.Join(dir, file), kind, entries, *add)); err != nil {
		t.Error(err)
	}
}

func compare(path, kind string, entries []string, add bool) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	var errs []error
	for _, line := range lines {
		if entry, ok := strings.CutPrefix(line, kind+" "); ok && !slices.Contains(entries, entry) {
			errs = append(errs, fmt.Errorf("%q has disappeared or changed: restore it, because users rely on it", line))
		}
	}
	for _, entry := range entries {
		if line := kind + " " + entry; !slices.Contains(lines, line) {
			lines = append(lines, line)
			if !add {
				errs = append(errs, fmt.Errorf("%q is not recorded: run make record-interfaces", line))
			}
		}
	}
	if add {
		slices.Sort(lines)
		errs = append(errs, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	}
	return errors.Join(errs...)
}
