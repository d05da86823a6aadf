package mount

import (
	"os"
	"path/filepath"
	"testing"
)

func TestInitRootChangesOnlyAnUnusedRoot(t *testing.T) {
	for name, c := range map[string]struct {
		entry      string
		mode, want os.FileMode
	}{
		"new xfs":         {"", 0o755, 0o777},
		"new ext4":        {"lost+found", 0o755, 0o777},
		"with data":       {"data", 0o755, 0o755},
		"changed by user": {"", 0o700, 0o700},
	} {
		dir := t.TempDir()
		if err := os.MkdirAll(filepath.Join(dir, c.entry), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(dir, c.mode); err != nil {
			t.Fatal(err)
		}
		if err := new(Filesystems).InitRoot(t.Context(), dir, uint32(os.Getuid()), uint32(os.Getgid()), 0o777); err != nil {
			t.Fatal(err)
		}
		if st, err := os.Stat(dir); err != nil || st.Mode().Perm() != c.want {
			t.Errorf("%s: got %v, %v, want %v", name, st, err, c.want)
		}
	}
}
