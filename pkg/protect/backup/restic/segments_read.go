package restic

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

const sizePath = "/" + segment.Root + "/" + segment.SizeName

// foundSegments collects the files that restic reports for a backup. Calls of add can overlap.
type foundSegments struct {
	want   segment.Stored
	mu     sync.Mutex
	layout segment.Layout
	// damaged has the offsets of the segments that a salvage omits. Their files are too short.
	damaged map[int64]bool
}

func expectSegments(want segment.Stored) (*foundSegments, error) {
	if want.SegmentBytes != segment.Bytes {
		return nil, errors.New("the backup has an unknown kind of segments: use the version of Tarn that wrote it")
	}
	return &foundSegments{want: want, layout: segment.Layout{DiskBytes: want.DiskBytes}}, checkIDs(want.ID)
}

func (f *foundSegments) add(file string, length int64, mtime time.Time) (offset int64, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	offset, ok := segment.ParsePath(file)
	if !ok || length != f.layout.Length(offset) && !f.damaged[offset] {
		return 0, fmt.Errorf("the file %q with %d bytes is not a segment of the disk: choose another backup", shorten(file), length)
	}
	f.layout.Segments = append(f.layout.Segments, segment.Segment{Offset: offset, Version: mtime.UnixNano()})
	return offset, nil
}

// compare requires exactly the expected segments, and sorts them.
func (f *foundSegments) compare(*output) error {
	if f.layout.Sort(); f.layout.Summary() != f.want.Summary {
		return fmt.Errorf("the %d segments that restic has found are not the %d of the backup: %w", len(f.layout.Segments), f.want.Count, ErrDamaged)
	}
	return nil
}

// ListSegments returns the segments of a backup with their versions. It takes no lock.
func (r *Repository) ListSegments(ctx context.Context, from segment.Stored) (segment.Layout, error) {
	found, err := expectSegments(from)
	if err != nil {
		return segment.Layout{}, err
	}
	if _, err := r.read(ctx, found.compare, found.listing()); err != nil {
		return segment.Layout{}, err
	}
	return found.layout, nil
}

func (f *foundSegments) listing() source {
	return entriesOf(command{args: []string{"ls", "--json", f.want.ID}}, func(e entry) (err error) {
		if e.Type == "file" && e.Path != sizePath {
			_, err = f.add(e.Path, e.Size, e.Mtime)
		}
		return err
	})
}

// ModifiedSegments returns the offsets of the segments that two snapshots both have, but with different content.
// It downloads only directories, and takes no lock.
func (r *Repository) ModifiedSegments(ctx context.Context, before, after string) (map[int64]bool, error) {
	if err := checkIDs(before, after); err != nil {
		return nil, err
	}
	modified, hasEnded, skipped := map[int64]bool{}, false, ""
	c := command{args: []string{"diff", "--json", before, after}, onStderr: func(line string) {
		if strings.HasPrefix(line, "error: ") { // restic skips an unreadable directory, and exits with 0
			skipped = line
		}
	}}
	compare := func(out *output) error {
		if skipped != "" || !hasEnded {
			return out.explain(errors.New("restic cannot compare all segments"), skipped, checkTarget)
		}
		return nil
	}
	_, err := r.read(ctx, compare, entriesOf(c, func(e entry) error {
		if offset, ok := segment.ParsePath(e.Path); ok && strings.Contains(e.Modifier, "M") {
			modified[offset] = true
		}
		hasEnded = e.Message == "statistics"
		return nil
	}))
	return modified, err
}

// entry is a line of `restic ls --json` or `restic diff --json`.
type entry struct {
	Message              string `json:"message_type"`
	Type, Path, Modifier string
	Size                 int64
	Mtime                time.Time
}

// entriesOf returns a source with the priority of a backup.
func entriesOf(c command, visit func(entry) error) source {
	c.skipsLock = true
	return source{c, eachLine(func(line string) error {
		var e entry
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			return fmt.Errorf("cannot read the output of restic %s: %w", c.args[0], err)
		}
		return visit(e)
	})}
}

// ReadSegments passes each segment of a backup to write, with up to segment.Shards calls at a time. The disk is complete
// only if ReadSegments returns nil. It needs no FUSE, and takes no lock.
func (r *Repository) ReadSegments(ctx context.Context, from segment.Stored, write func(offset int64, content io.Reader) error) error {
	found, err := expectSegments(from)
	if err != nil {
		return err
	}
	return r.readSegments(ctx, found, write)
}

func (r *Repository) readSegments(ctx context.Context, found *foundSegments, write func(offset int64, content io.Reader) error) error {
	_, err := r.read(ctx, found.compare, dumpsOf(found.want, func(stream io.Reader) error { return found.unpack(stream, write) })...)
	return err
}

func dumpsOf(from segment.Stored, consume func(io.Reader) error) (dumps []source) {
	if from.Count*segment.Bytes <= segment.StripeBytes { // further processes would cost more than they save
		return []source{dumpOf(from.ID, "/"+segment.Root, consume)}
	}
	for shard := range int64(segment.Shards) {
		dumps = append(dumps, dumpOf(from.ID, segment.ShardPath(shard), consume))
	}
	return dumps
}

func (f *foundSegments) unpack(stream io.Reader, write func(offset int64, content io.Reader) error) error {
	for archive := tar.NewReader(stream); ; {
		h, err := archive.Next()
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case h.Typeflag == tar.TypeDir || "/"+h.Name == sizePath:
			continue
		}
		offset, err := f.add("/"+h.Name, h.Size, h.ModTime)
		if err == nil && !f.damaged[offset] {
			err = write(offset, archive)
		}
		if err != nil {
			return err
		}
	}
}
