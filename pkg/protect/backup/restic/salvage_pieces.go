package restic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
)

// This file puts the remaining pieces of a file or an image at their offsets.

// tree is restic's list of a directory.
type tree struct{ Nodes []node }

type node struct {
	// Name has the escapes of strconv.Quote, but not its quotes.
	Name    string
	Inode   uint64
	Size    int64
	Mtime   time.Time
	Content []string
}

// damagedFile is a file of a snapshot that lacks a piece.
type damagedFile struct {
	node
	path string
	// links has the paths of further hard links.
	links []string
	// steps comes from placeAll.
	steps []step
}

// lost returns the ranges that get zeros.
func (f *damagedFile) lost() (l gaps.List) {
	var offset int64
	for _, s := range f.steps {
		if s.zeros > 0 {
			l = append(l, gaps.Gap{Start: offset, End: offset + s.zeros})
		}
		offset += s.zeros + s.copied
	}
	return l
}

func (f *damagedFile) isAllLost() bool {
	return !slices.ContainsFunc(f.steps, func(s step) bool { return s.copied > 0 })
}

// piece is a chunk of a file. A lost one can have the length zero, which means unknown.
type piece struct {
	bytes  int64
	isLost bool
}

// placeAll sets the steps of the files. It reads the lengths of their remaining pieces from the index.
func (r *Repository) placeAll(ctx context.Context, files []*damagedFile, recorded Pieces) error {
	lengths := map[string]int64{}
	for _, f := range files {
		for _, blob := range f.Content {
			lengths[blob] = 0
		}
	}
	err := r.eachIndexedPiece(ctx, func(_, blob string, bytes int64) {
		if _, isNeeded := lengths[blob]; isNeeded {
			lengths[blob] = bytes
		}
	})
	if err != nil {
		return err
	}
	for _, f := range files {
		var pieces []piece
		for _, blob := range f.Content {
			if bytes := lengths[blob]; bytes > 0 {
				pieces = append(pieces, piece{bytes: bytes})
			} else {
				pieces = append(pieces, piece{recorded[shortName(blob)], true})
			}
		}
		if f.steps, err = place(pieces, f.Size); err != nil {
			return fmt.Errorf("cannot salvage %s: %w", shorten(f.path), err)
		}
	}
	return nil
}

// readAround streams a file with zeros in place of its lost pieces. rest is the result of withoutLoss.
func (r *Repository) readAround(ctx context.Context, rest string, f *damagedFile, to io.Writer) error {
	var restBytes int64
	for _, s := range f.steps {
		restBytes += s.skipped + s.copied
	}
	return r.readFile(ctx, rest, f.path, restBytes, func(content io.Reader) error {
		for _, s := range f.steps {
			if err := s.apply(content, to); err != nil {
				return err
			}
		}
		return nil
	})
}

// step turns a part of the remaining pieces into a part of the file, in the order of its fields.
type step struct{ zeros, skipped, copied int64 }

// place returns the steps for a file. If several lengths are unknown, the pieces between the first and the last of
// those have no known offset. They count as lost, because data at a wrong offset is worse than none.
func place(pieces []piece, size int64) (steps []step, _ error) {
	isUnknown := func(p piece) bool { return p.bytes == 0 }
	first, last := slices.IndexFunc(pieces, isUnknown), -1
	for i, p := range pieces {
		if isUnknown(p) {
			last = i
		}
	}
	unplaced, gap := size, -1
	for i, p := range pieces {
		switch isAdrift := first <= i && i <= last; {
		case i == first:
			gap, steps = len(steps), append(steps, step{})
		case isAdrift && !p.isLost:
			steps[gap].skipped += p.bytes
		case isAdrift:
		case p.isLost:
			steps, unplaced = append(steps, step{zeros: p.bytes}), unplaced-p.bytes
		default:
			steps, unplaced = append(steps, step{copied: p.bytes}), unplaced-p.bytes
		}
	}
	if gap >= 0 && unplaced > steps[gap].skipped {
		steps[gap].zeros = unplaced
	} else if gap >= 0 || unplaced != 0 {
		return nil, fmt.Errorf("the pieces do not add up to %d bytes: choose another backup", size)
	}
	return steps, nil
}

type zeroReader struct{}

func (zeroReader) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func (s step) apply(from io.Reader, to io.Writer) error {
	_, err := io.CopyN(to, zeroReader{}, s.zeros)
	if err == nil {
		_, err = io.CopyN(io.Discard, from, s.skipped)
	}
	if err == nil {
		_, err = io.CopyN(to, from, s.copied)
	}
	if errors.Is(err, io.EOF) {
		return errors.New("the file has fewer pieces than the index lists: repeat the command")
	}
	return err
}

// decode reads one of restic's own records. It needs no comparison, because JSON that is cut is invalid.
func (r *Repository) decode(ctx context.Context, kind, id string, into any) error {
	_, err := r.stream(ctx, source{command{args: []string{"cat", kind, id}, isRead: true}, func(stdout io.Reader) error {
		return json.NewDecoder(stdout).Decode(into)
	}})
	if err != nil {
		return fmt.Errorf("cannot read the %s %.8s: %w", kind, id, err)
	}
	return nil
}
