package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/lazy"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// Parent is an earlier snapshot of a filesystem. The zero value names no snapshot.
//
// restic takes the content of a file from the parent if its size, inode, mtime and ctime are the same. The kernel's
// clock for files moves only every few milliseconds, so a write just after a freeze can leave all four unchanged.
type Parent struct {
	ID string
	// The state in the snapshot was frozen at some instant between From and To.
	From, To time.Time
	// Written has the sorted inode numbers of files whose content may have changed since then, whatever their times are.
	Written []uint64
	// Hollow is the Saved.Hollow of that snapshot.
	Hollow []uint64
}

// maxHollow limits the size of a receipt. Each backup can read the further files again.
const maxHollow = 100

// maxRecentBytes limits the paths to compare, because restic matches each name against all of them.
const maxRecentBytes = 256 << 10

var errTooManyRecent = errors.New("too many files have changed recently")

// recentFiles finds the regular files that restic could skip although they have changed. Their ctime lies between the
// times of the parent, or is older although the parent lists them as written.
type recentFiles struct {
	Parent
	paths []string
	bytes int
	// changedBytes is the size of those files, and of the files with a later ctime.
	changedBytes int64
	// hollow is the result for Saved.Hollow.
	hollow []uint64
}

// findRecent returns paths that start with /data. If isKnown is false, any file can be recent.
func (r *Repository) findRecent(ctx context.Context, m Mount, parent Parent) (_ recentFiles, isKnown bool, err error) {
	found, dir := recentFiles{Parent: parent}, filepath.Join(r.config.WorkDir, filesName)
	err = run.OnOwnThread(func() error {
		if err := lowerPriority(); err != nil {
			return fmt.Errorf("cannot lower the backup's priority: %w", err)
		}
		return withMount(m, dir, func() error {
			isKnown = found.walk(ctx, unix.AT_FDCWD, dir, "/"+filesName) == nil // restic reports what is unreadable
			return ctx.Err()
		})
	})
	return found, isKnown, err
}

// walk reads the directory name in the directory at. It follows no links, and stops where restic cannot go on.
func (f *recentFiles) walk(ctx context.Context, at int, name, path string) (err error) {
	fd, err := unix.Openat(at, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	dir := os.NewFile(uintptr(fd), name)
	defer func() { err = errors.Join(err, dir.Close()) }()
	for ctx.Err() == nil {
		names, err := dir.Readdirnames(256)
		if err == io.EOF {
			return nil
		}
		for i := 0; i < len(names) && err == nil; i++ {
			err = f.visit(ctx, fd, names[i], path+"/"+names[i])
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (f *recentFiles) visit(ctx context.Context, at int, name, path string) error {
	if len(path) > unix.PathMax {
		return nil
	}
	var s unix.Stat_t
	if err := unix.Fstatat(at, name, &s, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	switch s.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		return f.walk(ctx, at, name, path)
	case unix.S_IFREG:
		return f.visitFile(at, name, path, &s)
	}
	return nil
}

// hasWrittenContent exempts a file that had only zeros in the parent, and still has no data. ZFS lists such a file
// whenever a neighboring inode changes.
func (f *recentFiles) hasWrittenContent(at int, name string, s *unix.Stat_t) (bool, error) {
	_, isListed := slices.BinarySearch(f.Written, s.Ino)
	wasHollow := slices.Contains(f.Hollow, s.Ino)
	if s.Size == 0 || !isListed && !wasHollow {
		return false, nil
	}
	fd, err := unix.Openat(at, name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, err
	}
	_, err = unix.Seek(fd, 0, unix.SEEK_DATA)
	isHollow := errors.Is(err, unix.ENXIO)
	if isHollow {
		err = nil
	}
	if isHollow && len(f.hollow) < maxHollow && !slices.Contains(f.hollow, s.Ino) {
		f.hollow = append(f.hollow, s.Ino)
	}
	isStillHollow := wasHollow && isHollow
	return isListed && !isStillHollow, errors.Join(err, unix.Close(fd))
}

func (f *recentFiles) visitFile(at int, name, path string, s *unix.Stat_t) error {
	changed := time.Unix(s.Ctim.Unix())
	hasWrittenContent, err := f.hasWrittenContent(at, name, s)
	if err != nil {
		return err
	}
	if changed.Before(f.From) && !hasWrittenContent {
		return nil
	}
	f.changedBytes += s.Size
	if isNoticedByRestic := changed.After(f.To); isNoticedByRestic {
		return nil
	}
	f.paths, f.bytes = append(f.paths, path), f.bytes+len(path)
	if f.bytes > maxRecentBytes {
		return errTooManyRecent
	}
	return nil
}

// alteredPattern matches the characters that restic trims or expands in a file of patterns.
var alteredPattern = lazy.Regexp(`[\s\v\x85\pZ$]`)

// hasContentOf reports whether files have the same content in a snapshot and in the filesystem. A dry run of a restore
// compares each file with the hashes of its chunks, and downloads no data.
func (r *Repository) hasContentOf(ctx context.Context, id string, m Mount, paths []string) (bool, error) {
	if len(paths) == 0 {
		return true, nil
	}
	var patterns []byte // a command line would show the names to other users of the host
	for _, path := range paths {
		patterns = fmt.Appendln(patterns, alteredPattern().ReplaceAllString(globEscaper.Replace(path), "?"))
	}
	args := []string{"restore", id, "--json", "--dry-run", "--overwrite=always", "--target=.", "--include-file=/dev/stdin"}
	out, err := r.attempt(ctx, command{args: args, isRead: true, mount: m, stdin: patterns})
	return err == nil && out.summary.BytesRestored == 0, err
}
