// Package atomicfile writes and removes small files atomically and durably. After a crash or
// power loss, a file has either its old or its new content.
package atomicfile

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
)

// TempPath returns the name of the hidden temporary file that Replace writes before renaming
// it to the given path.
//
// The temporary file is next to the destination, because nothing would clean up TMPDIR after
// a crash. Its name never varies, so Replace can remove a file that an interrupted call left
// behind.
func TempPath(path string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".new")
}

// Replace atomically sets the content and mode of a file and syncs the file to disk. The
// parent directory must exist. Calls for the same file must not run concurrently.
func Replace(path string, content []byte, mode fs.FileMode) error {
	unfinished := TempPath(path)
	err := do("write", path, func() error { return write(unfinished, content, mode) })
	if err == nil {
		err = do("rename", path, func() error { return os.Rename(unfinished, path) })
	}
	if err != nil {
		return errors.Join(err, removeName(unfinished))
	}
	return SyncDir(filepath.Dir(path))
}

// Create writes a new file and syncs it to disk. An existing file is not changed. If several
// processes create the same file at once, all calls succeed, and the file gets the content
// from one of them. The parent directory must exist.
func Create(path string, content []byte, mode fs.FileMode) error {
	// Do not put the temporary file in TMPDIR. The content can be secret, and after a crash the
	// file would remain there.
	dir := filepath.Dir(path)
	pending, err := renameio.NewPendingFile(path, renameio.WithTempDir(dir), renameio.WithStaticPermissions(mode))
	if err != nil {
		return err
	}
	defer pending.Cleanup() //nolint:errcheck // a leftover temporary file does not affect path
	if _, err := pending.Write(content); err != nil {
		return err
	}
	if err := pending.Sync(); err != nil {
		return err
	}
	// Use a hard link to put the file in place. A rename would overwrite the file if another
	// process had just created it.
	if err := os.Link(pending.Name(), path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	// Remove the temporary name before the sync. Otherwise a power loss would restore it, as a
	// second copy of a secret.
	return errors.Join(removeName(pending.Name()), SyncDir(dir))
}

// Rename syncs a file that another program wrote, and durably renames it within its directory.
func Rename(from, to string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(to))
}

func write(path string, content []byte, mode fs.FileMode) error {
	if err := removeName(path); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL|unix.O_NOFOLLOW, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()) // Chmod overrides the umask
}

// Remove deletes a file. If an interrupted Replace left a temporary file for that path,
// Remove deletes the temporary file as well. Missing files are not an error.
func Remove(path string) error {
	err := do("remove", path, func() error { return errors.Join(removeName(TempPath(path)), removeName(path)) })
	if err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// RemoveTempFiles deletes the temporary files that interrupted Replace calls left in dir. A
// temporary file is deleted only if the name of its destination starts with the given
// prefix.
func RemoveTempFiles(dir, prefix string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		ours, err := filepath.Match(TempPath(prefix+"*"), e.Name())
		if err == nil && ours {
			err = removeName(filepath.Join(dir, e.Name()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func removeName(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// SyncDir makes changes to dir and its entries durable. A missing directory is not an error.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

func do(what, path string, effect func() error) error {
	return failpoint.Do(context.Background(), failpoint.File, what+" "+filepath.Base(path), effect)
}
