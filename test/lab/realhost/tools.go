package realhost

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// shellTools are the programs that a node does not need.
var shellTools = []string{"mount", "umount", "mount.nfs", "stat", "tee", "blockdev"}

// HideShellTools removes mount, umount, mount.nfs, stat, tee and blockdev from PATH until the test ends.
func HideShellTools(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	for _, from := range []string{"/usr/sbin", "/usr/bin"} {
		programs, err := os.ReadDir(from)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range programs {
			if slices.Contains(shellTools, p.Name()) {
				continue
			}
			if err := os.Symlink(filepath.Join(from, p.Name()), filepath.Join(dir, p.Name())); err != nil && !os.IsExist(err) {
				t.Fatal(err)
			}
		}
	}
	t.Setenv("PATH", dir)
}
