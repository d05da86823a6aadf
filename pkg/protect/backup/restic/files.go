package restic

import (
	"archive/tar"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"time"
)

// maxSpecialFiles limits the names that ReadFiles keeps in memory. Further special files appear as empty files.
const maxSpecialFiles = 10_000

// ListFiles visits top in a snapshot of SaveFiles, and then its entries. It visits nothing if top is missing. Paths
// are clean and relative to the volume's root, which is ".". All special files have the type tar.TypeFifo.
//
// restic omits the targets of links, and replaces bytes that are not UTF-8. ListFiles takes no lock.
func (r *Repository) ListFiles(ctx context.Context, id, top string, recursive bool, visit func(*tar.Header) error) error {
	if err := checkIDs(id); err != nil {
		return err
	}
	args := []string{"ls", "--json", id, storedPath(top)}
	if recursive {
		args = append(args, "--recursive")
	}
	var saved Summary
	var found tally
	listedTop := string([]rune(top))
	parse := func(line string) error {
		h, err := parseNode(line, &saved)
		if err != nil || h == nil {
			return err
		}
		if h.Typeflag == tar.TypeReg {
			found.add(h)
		}
		if h.Name == listedTop {
			h.Name = top
		}
		return visit(h)
	}
	// The snapshot has totals only for the whole tree. For a part, restic verifies each directory against its hash.
	compare := func(*output) error {
		if isWhole := recursive && top == "."; isWhole {
			return found.covers(tally{saved.Files, saved.Bytes})
		}
		return nil
	}
	_, err := r.read(ctx, compare, source{command{args: args, isRead: true}, eachLine(parse)})
	return err
}

var nodeTypes = map[string]byte{"file": tar.TypeReg, "dir": tar.TypeDir, "symlink": tar.TypeSymlink}

// parseNode reads a line of `restic ls --json`. It returns nil for a line about anything but a file, and stores
// the totals of the line about the snapshot.
func parseNode(line string, totals *Summary) (*tar.Header, error) {
	var node struct {
		Message    string `json:"message_type"`
		Type, Path string
		UID, GID   uint32
		Size       int64
		Mode       fs.FileMode
		Mtime      time.Time
		Summary    Summary
	}
	if err := json.Unmarshal([]byte(line), &node); err != nil {
		return nil, fmt.Errorf("cannot read restic's list of files: %w", err)
	}
	if node.Message == "snapshot" {
		*totals = node.Summary
	}
	if node.Message != "node" {
		return nil, nil
	}
	name, err := volumePath(node.Path)
	if err != nil {
		return nil, err
	}
	return &tar.Header{
		Typeflag: cmp.Or(nodeTypes[node.Type], tar.TypeFifo), Name: name, Size: node.Size,
		Mode: int64(node.Mode.Perm()), Uid: int(node.UID), Gid: int(node.GID), ModTime: node.Mtime,
	}, nil
}

func storedPath(inVolume string) string { return path.Join("/", filesName, path.Join("/", inVolume)) }

func volumePath(stored string) (string, error) {
	rest, isInside := strings.CutPrefix(path.Join("/", stored)+"/", "/"+filesName+"/")
	if !isInside {
		return "", fmt.Errorf("the backup has the path %q outside the volume: choose another backup", shorten(stored))
	}
	return path.Clean(rest), nil
}

// add counts no special file.
func (t *tally) add(h *tar.Header) {
	if h.Typeflag != tar.TypeFifo {
		t.entries++
	}
	if h.Typeflag == tar.TypeReg {
		t.bytes += h.Size
	}
}

// ReadFiles is like a recursive ListFiles, but also passes the content of each regular file. Below top, names and the
// targets of links are exact, and special files are omitted. It fails unless it has passed all that the backup lists.
func (r *Repository) ReadFiles(ctx context.Context, id, top string, visit func(*tar.Header, io.Reader) error) error {
	// restic dumps a file without a header, and a directory as a tar stream of its entries. In that stream, the
	// special files of the first level look like empty regular files.
	var first *tar.Header
	var listed, found tally
	isSpecial, listedTop := map[string]bool{}, string([]rune(top))
	err := r.ListFiles(ctx, id, top, true, func(h *tar.Header) error {
		listed.add(h)
		if h.Name == top {
			first = h
		} else if h.Typeflag == tar.TypeFifo && path.Dir(h.Name) == listedTop && len(isSpecial) < maxSpecialFiles {
			isSpecial[path.Base(h.Name)] = true
		}
		return nil
	})
	if err != nil || first == nil {
		return err
	}
	if first.Typeflag == tar.TypeReg {
		return r.readFile(ctx, id, storedPath(top), first.Size, func(content io.Reader) error { return visit(first, content) })
	}
	if err := visit(first, nil); err != nil || first.Typeflag != tar.TypeDir {
		return err
	}
	found.add(first)
	_, err = r.read(ctx, func(*output) error { return found.covers(listed) }, dumpOf(id, storedPath(top), func(stream io.Reader) error {
		return readArchive(stream, func(h *tar.Header, content io.Reader) error {
			if h.Typeflag == tar.TypeReg && h.Size == 0 && path.Dir(h.Name) == top && isSpecial[path.Base(h.Name)] {
				return nil
			}
			found.add(h)
			return visit(h, content)
		})
	}))
	return err
}

func readArchive(stream io.Reader, visit func(*tar.Header, io.Reader) error) error {
	for archive := tar.NewReader(stream); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			h.Name, err = volumePath(h.Name)
		}
		if err == nil {
			err = visit(h, archive)
		}
		if err != nil {
			return err
		}
	}
}
