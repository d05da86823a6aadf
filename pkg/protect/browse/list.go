package browse

import (
	"archive/tar"
	"cmp"
	"context"
	"fmt"
	"path"
	"time"
)

// Entry describes a file. Its JSON fields must stay compatible.
type Entry struct {
	Path string `json:"path"`
	// Type is file, directory, link or special.
	Type      string `json:"type"`
	SizeBytes int64  `json:"sizeBytes"`
	// Mode has the permissions in octal.
	Mode string `json:"mode"`
	UID  int    `json:"uid"`
	GID  int    `json:"gid"`
	// Modified is zero if JSON cannot express the year.
	Modified time.Time `json:"modified,omitzero"`
	// Target is set for a link in a snapshot. restic does not list it.
	Target string `json:"target,omitempty"`
}

// TypeFile is the type of a regular file.
const TypeFile = "file"

var typeNames = map[byte]string{tar.TypeReg: TypeFile, tar.TypeDir: "directory", tar.TypeSymlink: "link"}

const (
	// entryBytes is about the length of an entry's JSON without its names.
	entryBytes = 128
	// listDelay lets a long search show its first results early.
	listDelay = time.Second
)

func entryOf(h *tar.Header) Entry {
	e := Entry{
		Path: h.Name, Type: cmp.Or(typeNames[h.Typeflag], "special"), SizeBytes: h.Size,
		Mode: fmt.Sprintf("%04o", h.Mode&permissions), UID: h.Uid, GID: h.Gid, Target: h.Linkname,
	}
	if t := h.ModTime.UTC(); t.Year() >= 0 && t.Year() <= 9999 {
		e.Modified = t.Truncate(time.Second)
	}
	return e
}

// list sends the entries of a directory, or the entry of any other file.
func (q Query) list(ctx context.Context, tree Tree, top string, send Send) error {
	var entries []Entry
	size, lastSent, exists := 0, time.Now(), false
	flush := func() error {
		if len(entries) == 0 {
			return nil
		}
		piece := Piece{Entries: entries}
		entries, size, lastSent = nil, 0, time.Now()
		return send(ctx, piece)
	}
	err := tree.List(ctx, top, q.Recursive || q.Pattern != "", func(h *tar.Header) error {
		exists = true
		matches, err := path.Match(cmp.Or(q.Pattern, "*"), path.Base(h.Name))
		if matches && (h.Name != top || h.Typeflag != tar.TypeDir) {
			entries, size = append(entries, entryOf(h)), size+entryBytes+len(h.Name)+len(h.Linkname)
		}
		if err == nil && (size >= pieceBytes || time.Since(lastSent) > listDelay) {
			return flush()
		}
		return err
	})
	if err == nil && !exists {
		return missingError(top)
	}
	return cmp.Or(err, flush())
}
