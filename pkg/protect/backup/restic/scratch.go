package restic

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// scratchMu prevents a new directory from counting as orphaned before it is locked.
var scratchMu sync.Mutex

func (r *Repository) scratchRoot() string {
	return filepath.Join(r.config.CacheDir, "tmp", fmt.Sprintf("%.8x", sha256.Sum256([]byte(r.config.Repository))))
}

// newScratch returns a locked directory for the temporary files of one process.
func (r *Repository) newScratch() (*os.File, error) {
	scratchMu.Lock()
	defer scratchMu.Unlock()
	if err := os.MkdirAll(r.scratchRoot(), 0o700); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(r.scratchRoot(), "")
	if err != nil {
		return nil, err
	}
	return openLocked(dir, unix.LOCK_EX)
}

// orphanedScratch returns the directories of killed processes, including those of an earlier daemon.
func (r *Repository) orphanedScratch() (orphans []string, err error) {
	scratchMu.Lock()
	defer scratchMu.Unlock()
	entries, err := os.ReadDir(r.scratchRoot())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		dir, err := openLocked(filepath.Join(r.scratchRoot(), entry.Name()), unix.LOCK_SH)
		if err == nil {
			orphans, err = append(orphans, dir.Name()), dir.Close()
		}
		if err != nil && !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return orphans, nil
}

func openLocked(path string, how int) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
