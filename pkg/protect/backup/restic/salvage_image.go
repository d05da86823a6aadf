package restic

import (
	"context"
	"fmt"
	"io"

	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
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
	var root tree
	if err := r.decode(ctx, "tree", id, &root); err != nil {
		return nil, err
	}
	if len(root.Nodes) != 1 || root.Nodes[0].Name != ImageName {
		return nil, fmt.Errorf("snapshot %.8s holds no image: choose another backup", id)
	}
	image := &damagedFile{path: "/" + ImageName, node: root.Nodes[0]}
	image.Size = size
	if err := r.placeAll(ctx, []*damagedFile{image}, recorded); err != nil {
		return nil, err
	}
	rest, err := r.withoutLoss(ctx, id)
	if err != nil {
		return nil, err
	}
	return image.lost(), r.readAround(ctx, rest, image, to)
}
