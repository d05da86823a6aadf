package restic

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

// Pieces has the lengths of chunks, by the start of their IDs. A snapshot lists only the IDs of a file's chunks, so
// without the length of a lost one, the offsets of all later ones are unknown.
type Pieces map[string]int64

const (
	// minPieceBytes is the least length of a chunk that is not the last of its file (MinSize in restic/chunker).
	minPieceBytes = 512 << 10
	// maxPieces limits the result of PiecesIn to about 3 MiB of JSON.
	maxPieces = 100_000
	// sealBytes is what encryption adds to a chunk (Extension in internal/crypto/crypto.go).
	sealBytes = 32
)

func shortName(blob string) string { return blob[:min(len(blob), 16)] }

// PiecesIn returns the lengths of the large chunks in damaged packs. Call it before Repair, which removes the only
// record of them. It starts a process for each file of the index, and takes no lock.
func (r *Repository) PiecesIn(ctx context.Context, d Damage) (Pieces, error) {
	pieces := Pieces{}
	if len(d.Packs) == 0 {
		return pieces, nil
	}
	packs := slices.Sorted(slices.Values(d.Packs))
	return pieces, r.eachIndexedPiece(ctx, func(pack, blob string, bytes int64) {
		if _, isDamaged := slices.BinarySearch(packs, pack); isDamaged && bytes >= minPieceBytes && len(pieces) < maxPieces {
			pieces[shortName(blob)] = bytes
		}
	})
}

// eachIndexedPiece skips a corrupt file of the index, because only Repair can replace it.
func (r *Repository) eachIndexedPiece(ctx context.Context, visit func(pack, blob string, bytes int64)) error {
	files, err := r.fileIDs(ctx, "index")
	if err != nil {
		return err
	}
	for _, file := range files {
		var index struct {
			Packs []struct {
				ID    string
				Blobs []struct {
					ID, Type     string
					Length       int64
					Uncompressed int64 `json:"uncompressed_length"`
				}
			}
		}
		if err := r.decode(ctx, "index", file, &index); err != nil && !errors.Is(err, ErrDamaged) {
			return err
		}
		for _, p := range index.Packs {
			for _, b := range p.Blobs {
				if b.Type == "data" {
					visit(p.ID, b.ID, cmp.Or(b.Uncompressed, b.Length-sealBytes))
				}
			}
		}
	}
	return nil
}
