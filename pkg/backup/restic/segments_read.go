package restic

import (
	"archive/tar"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/backup/segment"
)

const sizePath = "/" + segment.Root + "/" + segment.SizeName

// foundSegments collects the files that restic reports for a backup. Calls of add can overlap.
type foundSegments struct {
	want   segment.Stored
	mu     sync.Mutex
	layout segment.Layout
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
	if !ok || length != f.layout.Length(offset) {
		return 0, fmt.Errorf("the file %q with %d bytes is not a segment of the disk: choose another backup", shorten(file), length)
	}
	f.layout.Segments = append(f.layout.Segments, segment.Segment{Offset: offset, Version: mtime.UnixNano()})
	return offset, nil
}

// complete returns the layout if it has exactly the expected segments. If the list of a directory is lost,
// `restic dump` omits the remaining files and exits with 0.
func (f *foundSegments) complete() (segment.Layout, error) {
	if f.layout.Sort(); f.layout.Summary() != f.want.Summary {
		return segment.Layout{}, fmt.Errorf("the %d segments that restic has found are not the %d of the backup: run `tarn backup verify`", len(f.layout.Segments), f.want.Count)
	}
	return f.layout, nil
}

// ListSegments returns the segments of a backup with their versions. It takes no lock.
func (r *Repository) ListSegments(ctx context.Context, from segment.Stored) (segment.Layout, error) {
	found, err := expectSegments(from)
	if err != nil {
		return segment.Layout{}, err
	}
	_, err = r.readEntries(ctx, command{args: []string{"ls", "--json", from.ID}}, func(e entry) (err error) {
		if e.Type == "file" && e.Path != sizePath {
			_, err = found.add(e.Path, e.Size, e.Mtime)
		}
		return err
	})
	if err != nil {
		return segment.Layout{}, err
	}
	return found.complete()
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
	out, err := r.readEntries(ctx, c, func(e entry) error {
		if offset, ok := segment.ParsePath(e.Path); ok && strings.Contains(e.Modifier, "M") {
			modified[offset] = true
		}
		hasEnded = e.Message == "statistics"
		return nil
	})
	if err == nil && (skipped != "" || !hasEnded) {
		err = out.explain(errors.New("restic cannot compare all segments"), skipped, checkTarget)
	}
	return modified, err
}

// entry is a line of `restic ls --json` or `restic diff --json`.
type entry struct {
	Message              string `json:"message_type"`
	Type, Path, Modifier string
	Size                 int64
	Mtime                time.Time
}

// readEntries runs a command with the priority of a backup.
func (r *Repository) readEntries(ctx context.Context, c command, visit func(entry) error) (*output, error) {
	var failure error
	c.skipsLock, c.data = true, lines(func(line string) {
		var e entry
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			failure = cmp.Or(failure, fmt.Errorf("cannot read the output of restic %s: %w", c.args[0], err))
		} else if failure == nil {
			failure = visit(e)
		}
	})
	out, err := r.attempt(ctx, c)
	return out, cmp.Or(err, failure)
}

// ReadSegments passes each segment of a backup to write, with up to segment.Shards calls at a time. The disk is complete
// only if ReadSegments returns nil. It needs no FUSE, and takes no lock.
func (r *Repository) ReadSegments(ctx context.Context, from segment.Stored, write func(offset int64, content io.Reader) error) error {
	found, err := expectSegments(from)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	dump := func(dir string) {
		group.Go(func() error {
			return r.readDump(ctx, from.ID, dir, func(stream io.Reader) error { return found.unpack(stream, write) })
		})
	}
	if from.Count*segment.Bytes <= segment.StripeBytes { // further processes would cost more than they save
		dump(segment.Root)
	} else {
		for shard := range int64(segment.Shards) {
			dump(segment.ShardPath(shard))
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	_, err = found.complete()
	return err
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
		if err == nil {
			err = write(offset, archive)
		}
		if err != nil {
			return err
		}
	}
}
