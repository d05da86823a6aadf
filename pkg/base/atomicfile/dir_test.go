package atomicfile

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

func TestMkdirAllCreatesParentsAndRefusesFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"a/b/", "a/b", "a"} {
		if err := MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("%s: %v, %v", dir, info, err)
		}
	}
	if err := Create("file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"file", "file/a"} {
		if err := MkdirAll(dir, 0o700); !errors.Is(err, syscall.ENOTDIR) {
			t.Errorf("%s: got %v, want ENOTDIR", dir, err)
		}
	}
}

func TestSyncTreeAcceptsMissingDirectoriesAndDanglingLinks(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.Symlink("missing", "link"), syncTree("."), syncTree("missing")); err != nil {
		t.Error(err)
	}
}
