package layout

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// The layers order single packages, so they would let two folders of pkg import each other's packages.
func TestFoldersFormNoCycle(t *testing.T) {
	uses := folderImports(t)
	done := map[string]bool{}
	var visit func(folder string, above, steps []string)
	visit = func(folder string, above, steps []string) {
		if start := slices.Index(above, folder); start >= 0 {
			t.Errorf("pkg/%s depends on itself: move the shared code to a lower folder\n%s", folder, strings.Join(steps[start:], "\n"))
			return
		}
		if done[folder] {
			return
		}
		done[folder] = true
		for _, next := range slices.Sorted(maps.Keys(uses[folder])) {
			visit(next, append(above, folder), append(steps, uses[folder][next]))
		}
	}
	for _, folder := range slices.Sorted(maps.Keys(uses)) {
		visit(folder, nil, nil)
	}
}

// folderImports describes one import for each pair of folders of pkg, by importing and imported folder.
func folderImports(t *testing.T) map[string]map[string]string {
	t.Helper()
	uses := map[string]map[string]string{}
	for file, imports := range readImports(t) {
		for _, imported := range imports {
			pkg := strings.TrimPrefix(imported, module)
			if !within(file, "pkg") || !within(pkg, "pkg") {
				continue
			}
			from, to := strings.Split(file, "/")[1], strings.Split(pkg, "/")[1]
			if uses[from] == nil {
				uses[from] = map[string]string{}
			}
			if from != to {
				uses[from][to] = file + " imports " + pkg
			}
		}
	}
	return uses
}
