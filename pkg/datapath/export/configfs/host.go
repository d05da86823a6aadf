package configfs

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
)

// Host is the configfs of this machine.
type Host struct {
	root string
}

// NewHost returns the configfs at root. It does not check that configfs is mounted.
func NewHost(root string) *Host { return &Host{root: filepath.Clean(root)} }

var _ FS = (*Host)(nil)

// Mkdir implements FS.
func (h *Host) Mkdir(p string) error {
	return h.mutate("mkdir", p, func(full string) error { return unix.Mkdir(full, 0o755) })
}

// Rmdir implements FS.
func (h *Host) Rmdir(p string) error { return h.mutate("rmdir", p, unix.Rmdir) }

// Unlink implements FS.
func (h *Host) Unlink(p string) error { return h.mutate("unlink", p, unix.Unlink) }

// Protect closes a directory to all users but root. The kernel makes most attributes world-readable.
func (h *Host) Protect(p string) error {
	return h.mutate("chmod", p, func(full string) error { return unix.Chmod(full, 0o700) })
}

// Symlink implements FS.
func (h *Host) Symlink(target, p string) error {
	if !fs.ValidPath(target) {
		return &fs.PathError{Op: "symlink", Path: target, Err: unix.EINVAL}
	}
	return h.mutate("symlink", p, func(full string) error {
		return unix.Symlink(filepath.Join(h.root, target), full)
	})
}

// Write implements FS. It uses neither O_CREAT nor O_TRUNC, so writing an unknown attribute
// fails instead of creating a file.
func (h *Host) Write(p, value string) error {
	if err := CheckValue(value); err != nil {
		return &fs.PathError{Op: "write", Path: filepath.Join(h.root, p), Err: err}
	}
	return h.mutate("write", p, func(full string) error {
		fd, err := unix.Open(full, unix.O_WRONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		n, err := unix.Write(fd, []byte(value))
		if err == nil && n != len(value) {
			err = io.ErrShortWrite
		}
		if closeErr := unix.Close(fd); err == nil {
			err = closeErr
		}
		return err
	})
}

// CheckValue returns EINVAL if a value is empty, too long, or contains a NUL or a newline.
// Newlines are rejected because the kernel would store them as part of the value, for
// example in a CHAP password.
func CheckValue(value string) error {
	if value == "" || len(value) > MaxValueBytes || strings.ContainsAny(value, "\n\x00") {
		return unix.EINVAL
	}
	return nil
}

// Read implements FS.
func (h *Host) Read(p string) (string, error) {
	var value string
	err := h.do("read", p, func(full string) (err error) {
		value, err = readAttribute(full)
		return err
	})
	return strings.TrimSuffix(value, "\n"), err
}

// readAttribute reads an attribute with a single read(2). Saving system calls matters,
// because a reconcile can read tens of thousands of attributes. One call is enough, because
// an attribute fits in one page and the kernel returns the whole value at once
// (configfs_read_iter in fs/configfs/file.c).
func readAttribute(full string) (string, error) {
	fd, err := unix.Open(full, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", err
	}
	var page [MaxValueBytes + 1]byte
	n, err := unix.Read(fd, page[:])
	if closeErr := unix.Close(fd); err == nil {
		err = closeErr
	}
	if err != nil {
		return "", err
	}
	return string(page[:n]), nil
}

// List implements FS. It skips links that are removed during the call.
func (h *Host) List(p string) ([]Entry, error) {
	var list []Entry
	err := h.do("list", p, func(full string) error {
		entries, err := os.ReadDir(full)
		if err != nil {
			return err
		}
		list = make([]Entry, 0, len(entries))
		for _, d := range entries {
			e := Entry{Name: d.Name(), Kind: Attribute}
			switch {
			case d.IsDir():
				e.Kind = Directory
			case d.Type()&fs.ModeSymlink != 0:
				e.Kind = Link
				target, err := os.Readlink(filepath.Join(full, e.Name))
				if errors.Is(err, fs.ErrNotExist) {
					continue
				}
				if err != nil {
					return err
				}
				e.Target = h.resolve(p, target)
			}
			list = append(list, e)
		}
		return nil
	})
	return list, err
}

// resolve converts the destination of a symbolic link to a path relative to the root of the FS.
// dir is the directory that contains the link. configfs reports destinations relative to that
// directory, even if the link was created with an absolute path.
func (h *Host) resolve(dir, target string) string {
	if rest, ok := strings.CutPrefix(target, h.root+"/"); ok {
		return path.Clean(rest)
	}
	return path.Join(dir, target)
}

// mutate runs an operation that modifies configfs. It works like Host.do, but adds a
// failpoint for tests.
func (h *Host) mutate(op, p string, call func(full string) error) error {
	return h.do(op, p, func(full string) error {
		return failpoint.Do(context.Background(), failpoint.Configfs, op+" "+path.Base(p), func() error { return call(full) })
	})
}

// do converts p to an absolute path and passes that path to the given function. It retries
// on EINTR and wraps any error in an *fs.PathError.
func (h *Host) do(op, p string, call func(full string) error) error {
	if !fs.ValidPath(p) {
		return &fs.PathError{Op: op, Path: p, Err: unix.EINVAL}
	}
	full := h.root + "/" + p // both parts are already clean
	err := call(full)
	for errors.Is(err, unix.EINTR) {
		err = call(full)
	}
	if err == nil {
		return nil
	}
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		err = inner.Err
	}
	return &fs.PathError{Op: op, Path: full, Err: err}
}
