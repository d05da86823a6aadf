// Package keyexport maintains the file of `tarn keys export --output`. The file only grows, because
// an earlier entry can be the last copy of a wrapped key, or the key of an old backup.
package keyexport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
)

const (
	maxFileBytes = 256 << 20
	lockTimeout  = time.Minute
)

// entry is one element of the file's JSON array.
type entry struct {
	keyring.Backup
	// Exported is the last time at which the dataset had these properties.
	Exported time.Time `json:"exported,omitzero"`
}

// identity is equal for two entries that restore the same properties on the same volume.
func (e entry) identity() string { return fmt.Sprintf("%q %q", e.UUID, e.Properties) }

// Update atomically puts the current keys at the start of a file, which it creates if necessary.
// It keeps each earlier entry that differs from all current ones, and returns their number. Update
// refuses a file that is not an export.
func Update(ctx context.Context, path string, current []keyring.Backup, now time.Time) (kept int, err error) {
	if kept, err = update(ctx, path, current, now); err != nil {
		return 0, fmt.Errorf("cannot update %s: %w", path, err)
	}
	return kept, nil
}

func update(ctx context.Context, path string, current []keyring.Backup, now time.Time) (int, error) {
	if _, err := os.Lstat(path); err == nil {
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return 0, err
		}
	}
	dir, err := lockDirectory(ctx, filepath.Dir(path))
	if err != nil {
		return 0, err
	}
	defer dir.Close() //nolint:errcheck // the descriptor only holds the lock
	earlier, err := readIfPresent(path)
	if err != nil {
		return 0, err
	}
	text, kept, err := merge(earlier, current, now)
	if err != nil {
		return 0, err
	}
	if len(text) > maxFileBytes {
		return 0, fmt.Errorf("the file would exceed %d MiB: keep it, and export to a new file", maxFileBytes>>20)
	}
	return kept, atomicfile.Replace(path, text, 0o600)
}

// Read returns the entries of a file.
func Read(path string) ([]keyring.Backup, error) {
	text, err := input.ReadText(path, maxFileBytes)
	if err != nil {
		return nil, err
	}
	var list []keyring.Backup
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return nil, fmt.Errorf("%s is not a JSON export of wrapped keys (%v): use a file from `tarn keys export`", path, err)
	}
	return list, nil
}

// lockDirectory excludes other exports until the result is closed. The file itself cannot hold the
// lock, because each update replaces it.
func lockDirectory(ctx context.Context, path string) (*os.File, error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	err = ctx.Err()
	for range (retry.Backoff{First: time.Millisecond, Max: 100 * time.Millisecond}).Attempts(ctx) {
		if err = unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
			break
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot lock the directory: %w", err), dir.Close())
	}
	return dir, nil
}

// readIfPresent returns the text of a file, or "" if the file does not exist.
func readIfPresent(path string) (string, error) {
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	case err != nil:
		return "", err
	case !info.Mode().IsRegular():
		return "", errors.New("it is not a regular file: omit --output to print the keys")
	}
	return input.ReadText(path, maxFileBytes)
}

// merge returns the new text of a file. Earlier entries keep the fields that this version ignores.
func merge(earlier string, current []keyring.Backup, now time.Time) (text []byte, kept int, err error) {
	const advice = "the file is not a JSON export of wrapped keys (%v): repair it, or choose another file"
	var old []json.RawMessage
	if strings.TrimSpace(earlier) != "" {
		if err := json.Unmarshal([]byte(earlier), &old); err != nil {
			return nil, 0, fmt.Errorf(advice, err)
		}
	}
	list, isCurrent := []any{}, map[string]bool{}
	for _, b := range current {
		e := entry{Backup: b, Exported: now.UTC().Truncate(time.Second)}
		list, isCurrent[e.identity()] = append(list, e), true
	}
	for i, raw := range old {
		var e entry
		if err := json.Unmarshal(raw, &e); err != nil || len(e.Properties) == 0 {
			return nil, 0, fmt.Errorf(advice, fmt.Sprintf("entry %d is invalid", i+1))
		}
		if !isCurrent[e.identity()] {
			list = append(list, raw)
		}
	}
	text, err = json.MarshalIndent(list, "", "  ")
	return append(text, '\n'), len(list) - len(current), err
}
