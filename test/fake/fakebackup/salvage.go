package fakebackup

import (
	"context"
	"fmt"
	"io"

	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// A fake snapshot has one piece, which is named by its text. Its salvage therefore gives all or nothing.

// lostBytes returns the length of the snapshot's piece if a repair has removed it, and otherwise zero.
func (r *Repository) lostBytes(id string) (bytes int64) {
	r.locked(func() {
		if s := r.Stored[id]; r.Lost[s.Content] {
			bytes = int64(len(s.Content))
		}
	})
	return bytes
}

// SalvageFiles implements target.Repository. It requires the length of a lost piece.
func (r *Repository) SalvageFiles(ctx context.Context, id string, recorded restic.Pieces, m restic.Mount, p restic.Progress) ([]string, error) {
	if r.lostBytes(id) == 0 {
		return nil, r.RestoreFiles(ctx, id, m, p)
	}
	if s, _ := r.Get(id); recorded[s.Content] == 0 {
		return nil, fmt.Errorf("the length of the piece %q is unknown", s.Content)
	}
	return []string{"/data (" + restic.LostCause + ")"}, nil
}

// SalvageImage implements target.Repository. It requires the length of a lost piece.
func (r *Repository) SalvageImage(ctx context.Context, id string, size int64, recorded restic.Pieces, to io.Writer) (gaps.List, error) {
	if r.lostBytes(id) == 0 {
		return nil, r.ReadImage(ctx, id, size, to)
	}
	s, _ := r.Get(id)
	if recorded[s.Content] == 0 {
		return nil, fmt.Errorf("the length of the piece %q is unknown", s.Content)
	}
	return gaps.List{{End: recorded[s.Content]}}, nil
}

// SalvageSegments implements target.Repository.
func (r *Repository) SalvageSegments(ctx context.Context, from segment.Stored, write func(offset int64, content io.Reader) error) (gaps.List, error) {
	if bytes := r.lostBytes(from.ID); bytes > 0 {
		return gaps.List{{End: bytes}}, nil
	}
	return nil, r.ReadSegments(ctx, from, write)
}

// PiecesIn implements target.Repository.
func (r *Repository) PiecesIn(context.Context, restic.Damage) (restic.Pieces, error) {
	pieces := restic.Pieces{}
	r.locked(func() {
		for text := range r.Rotten {
			pieces[text] = int64(len(text))
		}
	})
	return pieces, r.IndexErr
}
