package restic

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// SalvageSegments is like ReadSegments, but omits each segment that lacks a piece, and those of a lost directory.
// It returns their ranges. After a loss, it adds a snapshot, for which it needs restic's exclusive lock.
func (r *Repository) SalvageSegments(ctx context.Context, from segment.Stored, write func(offset int64, content io.Reader) error) (gaps.List, error) {
	found, err := expectSegments(from)
	if err != nil {
		return nil, err
	}
	l, err := r.findLoss(ctx, from.ID, "/"+segment.Root)
	if err != nil {
		return nil, err
	}
	if !l.isZero() {
		if found.want.ID, err = r.withoutLoss(ctx, from.ID); err != nil {
			return nil, err
		}
	}
	var lost gaps.List
	found.damaged = map[int64]bool{}
	for _, file := range l.files {
		if offset, ok := segment.ParsePath(file); ok {
			found.damaged[offset], lost = true, append(lost, gaps.Gap{Start: offset, End: offset + found.layout.Length(offset)})
		}
	}
	if len(l.dirs) > 0 {
		stripes := stripesIn(l.dirs, from.DiskBytes)
		if err := r.expectRest(ctx, found, int64(len(stripes))*segment.StripeBytes/segment.Bytes); err != nil {
			return nil, err
		}
		lost = append(lost, stripes...)
	}
	return lost, r.readSegments(ctx, found, write)
}

// stripesIn returns the parts of a disk that belong to some directories. Which of them had data is lost too.
func stripesIn(dirs []string, diskBytes int64) (stripes gaps.List) {
	for offset := int64(0); offset < diskBytes; offset += segment.StripeBytes {
		for _, dir := range dirs {
			if strings.HasPrefix(segment.Path(offset), dir+"/") {
				stripes = append(stripes, gaps.Gap{Start: offset, End: min(offset+segment.StripeBytes, diskBytes)})
			}
		}
	}
	return stripes
}

// expectRest replaces the digest, which includes the segments of the lost directories, by that of the remaining ones.
func (r *Repository) expectRest(ctx context.Context, found *foundSegments, maxLost int64) error {
	rest := &foundSegments{want: found.want, layout: found.layout, damaged: found.damaged}
	compare := func(*output) error {
		if count := int64(len(rest.layout.Segments)); count+maxLost < found.want.Count {
			return fmt.Errorf("restic lists only %d of %d segments: %w", count, found.want.Count, ErrDamaged)
		}
		return nil
	}
	if _, err := r.read(ctx, compare, rest.listing()); err != nil {
		return err
	}
	rest.layout.Sort()
	found.want.Summary = rest.layout.Summary()
	return nil
}
