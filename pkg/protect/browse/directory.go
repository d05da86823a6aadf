package browse

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// maxDepth limits the open directories of one read.
	maxDepth = 256
	// A directory is read and sorted in batches. They halve with each level, because all levels are in memory at once.
	largestBatch, smallestBatch = 32 << 10, 256
)

// directory is the Tree below an open directory. Each system call gets a single name, so the kernel resolves no link.
type directory struct{ root *os.File }

func (d directory) List(ctx context.Context, top string, recursive bool, visit func(*tar.Header) error) error {
	w := walk{isRecursive: recursive, visit: func(h *tar.Header, _ io.Reader) error { return visit(h) }}
	return w.descend(ctx, d.root, top, top)
}

func (d directory) Read(ctx context.Context, top string, visit func(*tar.Header, io.Reader) error) error {
	w := walk{isRecursive: true, opensFiles: true, visit: visit}
	return w.descend(ctx, d.root, top, top)
}

type walk struct {
	isRecursive, opensFiles bool
	visit                   func(*tar.Header, io.Reader) error
	// tooDeep fails the walk only at its end, so that one deep directory does not hide the other files.
	tooDeep error
}

// descend walks top, whose path from dir is rest.
func (w *walk) descend(ctx context.Context, dir *os.File, rest, top string) error {
	name, rest, isParent := strings.Cut(rest, "/")
	switch h, err := describe(dir, name); {
	case errors.Is(err, unix.ENOENT), err == nil && isParent && h.Typeflag != tar.TypeDir:
		return nil
	case err != nil:
		return readError(top, err)
	case isParent:
		return withOpen(dir, name, top, func(child *os.File) error { return w.descend(ctx, child, rest, top) })
	}
	err := w.entry(ctx, dir, top, 0)
	return cmp.Or(err, w.tooDeep)
}

func (w *walk) entry(ctx context.Context, dir *os.File, full string, depth int) error {
	name := path.Base(full)
	h, err := describe(dir, name)
	if err = cmp.Or(context.Cause(ctx), err); err != nil {
		return readError(full, err)
	}
	h.Name = full
	if h.Typeflag == tar.TypeReg && w.opensFiles {
		return withOpen(dir, name, full, func(file *os.File) error { return w.visit(h, file) })
	}
	if err := w.visit(h, nil); err != nil || h.Typeflag != tar.TypeDir || depth > 0 && !w.isRecursive {
		return err
	}
	if depth == maxDepth {
		w.tooDeep = fault.New(fault.Exhausted, "%q has more than %d levels, and the deeper ones were skipped: name a deeper path", volume.Printable(full), maxDepth)
		return nil
	}
	return withOpen(dir, name, full, func(child *os.File) error { return w.children(ctx, child, full, depth) })
}

func (w *walk) children(ctx context.Context, dir *os.File, full string, depth int) error {
	for {
		names, err := dir.Readdirnames(max(largestBatch>>depth, smallestBatch))
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return readError(full, err)
		}
		slices.Sort(names)
		for _, name := range names {
			if err := w.entry(ctx, dir, path.Join(full, name), depth+1); err != nil {
				return err
			}
		}
	}
}

// describe returns a header without a name.
func describe(dir *os.File, name string) (*tar.Header, error) {
	var s unix.Stat_t
	if err := unix.Fstatat(int(dir.Fd()), name, &s, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return nil, err
	}
	h := &tar.Header{Typeflag: tar.TypeFifo, Mode: int64(s.Mode &^ unix.S_IFMT), Uid: int(s.Uid), Gid: int(s.Gid), ModTime: time.Unix(s.Mtim.Unix())}
	switch s.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		h.Typeflag, h.Size = tar.TypeReg, s.Size
	case unix.S_IFDIR:
		h.Typeflag = tar.TypeDir
	case unix.S_IFLNK:
		target := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(int(dir.Fd()), name, target)
		if err != nil {
			return nil, err
		}
		h.Typeflag, h.Linkname = tar.TypeSymlink, string(target[:n])
	}
	return h, nil
}

// withOpen opens a regular file or a directory. The type from describe still holds, because a snapshot cannot change.
func withOpen(dir *os.File, name, full string, use func(*os.File) error) error {
	fd, err := unix.Openat(int(dir.Fd()), name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return readError(full, err)
	}
	file := os.NewFile(uintptr(fd), volume.Printable(name))
	return cmp.Or(use(file), file.Close())
}

func readError(path string, err error) error { return fmt.Errorf("cannot read %q: %w", path, err) }
