package smallfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestReadAgreesWithReadFile(t *testing.T) {
	dir := t.TempDir()
	paths := []string{dir, filepath.Join(dir, "missing"), "/proc/self/cmdline"}
	for _, size := range []int{0, 1, 4096, 4097, 20000} {
		path := filepath.Join(dir, fmt.Sprint(size))
		if err := os.WriteFile(path, bytes.Repeat([]byte("abc"), size)[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	for _, path := range paths {
		want, wantErr := os.ReadFile(path)
		got, err := Read(path)
		if !bytes.Equal(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) || errors.Is(err, fs.ErrNotExist) != errors.Is(wantErr, fs.ErrNotExist) {
			t.Errorf("%s: got %d bytes and %v, want %d bytes and %v", path, len(got), err, len(want), wantErr)
		}
	}
}

func TestInterruptedCallIsRetried(t *testing.T) {
	results := []error{unix.EINTR, unix.EINTR, unix.EIO}
	left, err := uninterrupted(func() (int, error) {
		err := results[0]
		results = results[1:]
		return len(results), err
	})
	if left != 0 || !errors.Is(err, unix.EIO) {
		t.Errorf("got %v, with %d results left", err, left)
	}
}
