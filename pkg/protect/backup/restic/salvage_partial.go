package restic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// restic restores no file that lacks a piece. This file writes what remains of such files, before restic restores the others.

// writePartial writes the damaged files that have a piece left into an empty filesystem, and returns them. They get the
// size and the mtime of the snapshot, so a restore with --overwrite=if-changed adds only their metadata and hard links.
func (r *Repository) writePartial(ctx context.Context, id string, l loss, recorded Pieces, m Mount) ([]*damagedFile, error) {
	files, err := r.largeFiles(ctx, id, l)
	if err != nil || len(files) == 0 {
		return nil, err
	}
	if err := r.placeAll(ctx, files, recorded); err != nil {
		return nil, err
	}
	if files = slices.DeleteFunc(files, (*damagedFile).isAllLost); len(files) == 0 {
		return nil, nil
	}
	rest, err := r.withoutLoss(ctx, id)
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(r.config.WorkDir, filesName)
	return files, run.OnOwnThread(func() error {
		return withMount(m, dir, func() error {
			root, err := os.OpenRoot(dir)
			if err != nil {
				return err
			}
			for i := 0; i < len(files) && err == nil; i++ {
				err = r.writeAround(ctx, rest, files[i], root)
			}
			return errors.Join(err, root.Close())
		})
	})
}

func (r *Repository) writeAround(ctx context.Context, rest string, f *damagedFile, root *os.Root) error {
	name := strings.TrimPrefix(f.path, "/"+filesName+"/")
	if err := root.MkdirAll(path.Dir(name), 0o700); err != nil {
		return err
	}
	file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(r.readAround(ctx, rest, f, withHoles(file)), file.Truncate(f.Size), file.Close()); err != nil {
		return err
	}
	return root.Chtimes(name, f.Mtime, f.Mtime)
}

// withHoles returns a writer that skips zeros.
func withHoles(file *os.File) io.Writer {
	var offset int64
	return writerFunc(func(p []byte) (n int, err error) {
		n = len(p)
		if hasData := slices.ContainsFunc(p, func(b byte) bool { return b != 0 }); hasData {
			n, err = file.WriteAt(p, offset)
		}
		offset += int64(n)
		return n, err
	})
}

// largeFiles returns the damaged files that can have more than one piece. Each has the path of its first hard link,
// because restic expects the content there.
func (r *Repository) largeFiles(ctx context.Context, id string, l loss) (files []*damagedFile, _ error) {
	paths, err := r.withoutSmallFiles(ctx, id, l)
	if err != nil {
		return nil, err
	}
	nodes, err := r.nodesOf(ctx, id, paths)
	if err != nil {
		return nil, err
	}
	byInode := map[uint64]*damagedFile{}
	for _, file := range paths {
		switch n := nodes[file]; {
		case n.Size <= minPieceBytes:
		case byInode[n.Inode] != nil:
			byInode[n.Inode].links = append(byInode[n.Inode].links, file)
		default:
			byInode[n.Inode] = &damagedFile{node: n, path: file}
			files = append(files, byInode[n.Inode])
		}
	}
	return files, nil
}

// withoutSmallFiles spares nodesOf the thousands of small files that one lost pack can hold. It lists the sizes with a
// dry run of a restore, because `restic ls` cannot skip a lost directory.
func (r *Repository) withoutSmallFiles(ctx context.Context, id string, l loss) ([]string, error) {
	if len(l.files) == 0 {
		return nil, nil
	}
	mayBeLarge := map[string]bool{}
	for _, file := range l.files {
		mayBeLarge[asInJSON(file)] = false
	}
	args := []string{"restore", id, "--json", "--dry-run", "--verbose=2", "--target=.", "--include=/" + filesName, "--include-file=/dev/stdin"}
	_, err := r.stream(ctx, source{command{args: args, isRead: true, stdin: exclusions(l.dirs)}, eachLine(func(line string) error {
		var file struct {
			Item string
			Size int64
		}
		if err := json.Unmarshal([]byte(line), &file); err != nil {
			return fmt.Errorf("cannot read restic's list of files: %w", err)
		}
		_, isDamaged := mayBeLarge[file.Item]
		if isFurtherLink := file.Size == 0; isDamaged && (isFurtherLink || file.Size > minPieceBytes) {
			mayBeLarge[file.Item] = true
		}
		return nil
	})})
	return slices.DeleteFunc(slices.Clone(l.files), func(file string) bool { return !mayBeLarge[asInJSON(file)] }), err
}

// nodesOf starts a process for each directory of the paths.
func (r *Repository) nodesOf(ctx context.Context, id string, paths []string) (map[string]node, error) {
	nodes, dirs := map[string]node{}, map[string]bool{}
	for _, file := range paths {
		nodes[file], dirs[path.Dir(file)] = node{}, true
	}
	for dir := range dirs {
		var list tree
		if err := r.decode(ctx, "tree", id+":"+dir, &list); err != nil {
			return nil, err
		}
		for _, n := range list.Nodes {
			name, err := strconv.Unquote(`"` + n.Name + `"`)
			if err != nil {
				return nil, fmt.Errorf("cannot read the name %q in %s: %w", n.Name, shorten(dir), err)
			}
			if _, isWanted := nodes[dir+"/"+name]; isWanted {
				nodes[dir+"/"+name] = n
			}
		}
	}
	return nodes, nil
}
