package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// MkdirAll creates a directory and its missing parents durably. Syncing a file and its directory does not
// guarantee that the directory's own name survives a power loss (fsync(2)). An existing directory is not synced.
func MkdirAll(dir string, mode fs.FileMode) error {
	var parents []string
	for path := filepath.Clean(dir); path != filepath.Dir(path); path = filepath.Dir(path) {
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			break // os.MkdirAll reports any other error
		}
		parents = append(parents, filepath.Dir(path))
	}
	if err := os.MkdirAll(dir, mode); err != nil {
		return err
	}
	for _, parent := range parents {
		if err := SyncDir(parent); err != nil {
			return err
		}
	}
	return nil
}

// SyncUnitLinks makes the result of `systemctl enable` and `systemctl disable` durable.
func SyncUnitLinks() error { return syncTree("/etc/systemd/system") }

// syncTree syncs a directory and the directories below it. A missing directory is not an error.
func syncTree(dir string) error {
	// The trailing separator follows a symbolic link at dir itself.
	return filepath.WalkDir(dir+string(filepath.Separator), func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || !entry.IsDir() {
			return err
		}
		return SyncDir(path)
	})
}
