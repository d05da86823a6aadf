package provider

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

const header = `# Keys of "tarn kms serve". The key with the highest number encrypts, and all keys decrypt.
# Back up this file. Without a key, all data that depends on that key is lost.
`

// lockTimeout limits the wait for other rotations of the same file.
const lockTimeout = time.Minute

var errLocked = errors.New("another process has locked the file: try again")

// Rotate atomically adds a key to a key file and returns the key's ID. It creates the file
// and its directory if necessary. Several processes may rotate the same file at once.
func Rotate(ctx context.Context, path string) (id string, err error) {
	err = change(ctx, path, func(text string, keys []key) (longer string, err error) {
		longer, id, err = addKey(text, keys)
		return longer, err
	})
	if err != nil {
		return "", err
	}
	return id, nil
}

// edit returns the new text of a key file.
type edit func(text string, keys []key) (string, error)

func change(ctx context.Context, path string, e edit) (err error) {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	for range (retry.Backoff{First: time.Millisecond, Max: 100 * time.Millisecond}).Attempts(ctx) {
		if err = tryChange(path, e); !errors.Is(err, errLocked) {
			break
		}
	}
	if errors.Is(err, unix.EROFS) {
		err = fmt.Errorf("%w: if the file comes from a Secret, rotate a copy and update the Secret", unix.EROFS)
	}
	if err != nil {
		return fmt.Errorf("cannot add a key to %s: %w", path, err)
	}
	return nil
}

func tryChange(path string, e edit) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := atomicfile.Create(path, []byte(header), 0o600); err != nil {
			return err
		}
	}
	// If path is a symbolic link, replace the file that it points to. The provider might read
	// that file directly, and would not see the new key if only the link were replaced.
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // opening a FIFO must not block
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // the descriptor only holds the lock
	if err := lockCurrent(file); err != nil {
		return err
	}
	text, keys, err := readKeys(path)
	if err != nil {
		return err
	}
	longer, err := e(text, keys)
	if err != nil || longer == text {
		return err
	}
	return atomicfile.Replace(path, []byte(longer), 0o600)
}

// lockCurrent locks an open file. It returns errLocked if another rotation holds the lock or
// has replaced the file since it was opened.
func lockCurrent(file *os.File) error {
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return errLocked
	} else if err != nil {
		return err
	}
	opened, err := file.Stat()
	if err != nil {
		return err
	}
	current, err := os.Stat(file.Name())
	if err == nil && !os.SameFile(opened, current) {
		return errLocked
	}
	return err
}

// addKey returns the text of a key file with a new key, and the ID of that key.
func addKey(text string, keys []key) (longer, id string, err error) {
	next := key{number: 1}
	if len(keys) > 0 {
		next.number = keys[0].number + 1
	}
	if _, err := rand.Read(next.secret[:]); err != nil {
		return "", "", err
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	if text += next.line(); len(text) > maxFileBytes {
		return "", "", errors.New("the file is full: remove keys that are no longer in use")
	}
	return text, next.id(), nil
}
