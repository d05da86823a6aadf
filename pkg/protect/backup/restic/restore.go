package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ReadImage streams the disk of a snapshot from SaveImage, and fails unless it has size bytes. It returns the writer's
// error unchanged, and takes no lock.
func (r *Repository) ReadImage(ctx context.Context, id string, size int64, to io.Writer) error {
	return r.readFile(ctx, id, "/"+ImageName, size, func(content io.Reader) error {
		_, err := io.Copy(to, content)
		return err
	})
}

// RestoreFiles fills an empty filesystem from a snapshot of SaveFiles. It restores holes and all metadata, including
// that of the root. After an IncompleteError, all other files are restored. It takes no lock.
func (r *Repository) RestoreFiles(ctx context.Context, id string, m Mount, p Progress) error {
	if err := checkIDs(id); err != nil {
		return err
	}
	return r.restoreFiles(ctx, id, command{}, m, p)
}

// restoreFiles completes a command that has only further arguments, their input and the receivers of lines.
func (r *Repository) restoreFiles(ctx context.Context, id string, c command, m Mount, p Progress) error {
	args := append([]string{"restore", id, "--json", "--sparse", "--include=/" + filesName}, c.args...)
	c.args, c.mount, c.progress = slices.Concat(args, []string{"--target=."}), m, p
	out, err := r.restore(ctx, c)
	if ctx.Err() == nil && out.lacksOnlyUnfitFiles() {
		// restic saves with relative paths, but restores with absolute ones.
		c.args, c.mount, c.progress = slices.Concat(args, []string{"--target=" + shortDir, "--overwrite=if-changed"}), alsoInShortDir(m), nil
		out, err = r.restore(ctx, c)
	}
	switch {
	case ctx.Err() == nil && out.lacksOnlyUnfitFiles():
		return &IncompleteError{out.files.missing}
	case err == nil && out.summary.TotalFiles == 0: // the root counts as a file
		return fmt.Errorf("snapshot %.8s holds no filesystem: choose another backup", id)
	}
	return err
}

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)

// Extract restores files and directories from a snapshot of SaveFiles to the same paths below dir.
// The paths are literal and relative to the volume's root. Each must exist in the snapshot, and not
// yet below dir. After an IncompleteError, all other files are restored. Extract takes no lock.
func (r *Repository) Extract(ctx context.Context, id string, paths []string, dir string) error {
	args, err := extractArgs(id, paths, dir)
	if err != nil {
		return err
	}
	if out, err := r.restore(ctx, command{args: args}); ctx.Err() == nil && out.lacksOnlyUnfitFiles() {
		return &IncompleteError{out.files.missing}
	} else if err != nil {
		return err
	}
	for _, path := range paths { // restic succeeds even if a pattern matches nothing
		if _, err := os.Lstat(filepath.Join(dir, path)); err != nil {
			return fmt.Errorf("%q is not in the backup: give a path from the volume's root", path)
		}
	}
	return nil
}

// ExtractBytes returns the total length of the files that Extract would write, including their holes. It downloads
// only the directories, and writes nothing.
func (r *Repository) ExtractBytes(ctx context.Context, id string, paths []string, dir string) (int64, error) {
	args, err := extractArgs(id, paths, dir)
	if err != nil {
		return 0, err
	}
	out, err := r.attempt(ctx, command{args: append(args, "--dry-run"), isRead: true})
	if ctx.Err() == nil && out.lacksOnlyUnfitFiles() {
		err = nil // Extract names these files
	}
	return out.summary.TotalBytes, err
}

func extractArgs(id string, paths []string, dir string) ([]string, error) {
	dir, err := filepath.Abs(dir)
	if err := errors.Join(err, checkIDs(id)); err != nil {
		return nil, err
	}
	args := []string{"restore", id + ":/" + filesName, "--json", "--sparse", "--overwrite=never", "--target=" + dir}
	for _, path := range paths {
		if !filepath.IsLocal("./" + path) {
			return nil, fmt.Errorf("%q is outside the volume: give a path from the volume's root", path)
		}
		if path = filepath.Join("/", path); path == "/" {
			args = append(args, "--include=/*")
			continue
		}
		if _, err := os.Lstat(dir + path); !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%q exists or is inaccessible: choose an empty directory", dir+path)
		}
		args = append(args, "--include="+globEscaper.Replace(path))
	}
	return args, nil
}
