package restic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/tarn-csi/tarn/pkg/backup/gaps"
)

// SalvageImage is like ReadImage, but writes zeros in place of the lost pieces, and returns their ranges. recorded is the
// result of PiecesIn. After a loss, SalvageImage adds a snapshot, for which it needs restic's exclusive lock.
func (r *Repository) SalvageImage(ctx context.Context, id string, size int64, recorded Pieces, to io.Writer) (gaps.List, error) {
	l, err := r.findLoss(ctx, id, "/")
	if err != nil {
		return nil, err
	}
	if l.isZero() {
		return nil, r.ReadImage(ctx, id, size, to)
	}
	pieces, err := r.piecesOfImage(ctx, id, recorded)
	if err != nil {
		return nil, err
	}
	steps, err := place(pieces, size)
	if err != nil {
		return nil, err
	}
	rest, err := r.withoutLoss(ctx, id)
	if err != nil {
		return nil, err
	}
	var lost gaps.List
	var offset, restBytes int64
	for _, s := range steps {
		if s.zeros > 0 {
			lost = append(lost, gaps.Gap{Start: offset, End: offset + s.zeros})
		}
		offset, restBytes = offset+s.zeros+s.copied, restBytes+s.skipped+s.copied
	}
	return lost, r.readFile(ctx, rest, "/"+ImageName, restBytes, func(content io.Reader) error {
		for _, s := range steps {
			if err := s.apply(content, to); err != nil {
				return err
			}
		}
		return nil
	})
}

// piece is a chunk of an image. A lost one can have the length zero, which means unknown.
type piece struct {
	bytes  int64
	isLost bool
}

// piecesOfImage reads the order of the pieces from the snapshot, and their lengths from the index.
func (r *Repository) piecesOfImage(ctx context.Context, id string, recorded Pieces) (pieces []piece, _ error) {
	var root struct {
		Nodes []struct {
			Name    string
			Content []string
		}
	}
	if err := r.decode(ctx, "tree", id, &root); err != nil {
		return nil, err
	}
	if len(root.Nodes) != 1 || root.Nodes[0].Name != ImageName {
		return nil, fmt.Errorf("snapshot %.8s holds no image: choose another backup", id)
	}
	lengths := map[string]int64{}
	for _, blob := range root.Nodes[0].Content {
		lengths[blob] = 0
	}
	err := r.eachIndexedPiece(ctx, func(_, blob string, bytes int64) {
		if _, isNeeded := lengths[blob]; isNeeded {
			lengths[blob] = bytes
		}
	})
	for _, blob := range root.Nodes[0].Content {
		if bytes := lengths[blob]; bytes > 0 {
			pieces = append(pieces, piece{bytes: bytes})
		} else {
			pieces = append(pieces, piece{recorded[shortName(blob)], true})
		}
	}
	return pieces, err
}

// step turns a part of the remaining pieces into a part of the disk, in the order of its fields.
type step struct{ zeros, skipped, copied int64 }

// place returns the steps for a disk. If several lengths are unknown, the pieces between the first and the last of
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
		return nil, fmt.Errorf("the pieces of the image do not add up to its %d bytes: choose another backup", size)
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
		return errors.New("the image has fewer pieces than the index lists: repeat the command")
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
