package pool

import (
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ErrDuplicateUUID means that an unpublished volume has the same UUID as a published volume.
// This happens when a volume is copied with `zfs send -p` or `zfs send -R`. Exports are
// identified by UUID, so an operation on the unpublished volume would disconnect the nodes
// of the published volume.
var ErrDuplicateUUID = errors.New("two volumes have the same UUID")

// OtherWithUUID looks for a different volume that is published and has the same UUID as r.
// It returns the zero ID if no such volume exists. A cached match is confirmed by reading
// ZFS, because the dataset may have been renamed by hand.
func (s *Set) OtherWithUUID(ctx context.Context, r *record.Volume) (volume.ID, error) {
	publishedID, isPublished := s.published.VolumeWith(r.ExportID)
	if !isPublished || publishedID == r.ID || len(r.Publications) > 0 {
		return volume.ID{}, nil
	}
	_, other, err := s.Load(ctx, publishedID, AnyState)
	isReplaced := err == nil && other.UUID != r.UUID
	if fault.Kind(err) == fault.NotFound || isReplaced {
		return volume.ID{}, nil
	}
	return publishedID, err
}

// CheckUniqueUUID returns ErrDuplicateUUID if a different volume is published and has the
// same UUID as r.
func (s *Set) CheckUniqueUUID(ctx context.Context, r *record.Volume) error {
	publishedID, err := s.OtherWithUUID(ctx, r)
	if err != nil || publishedID == (volume.ID{}) {
		return err
	}
	return duplicateUUIDError(r)
}

// duplicateUUIDError wraps ErrDuplicateUUID with advice. The message does not say which of
// the two volumes is the copy, because the driver cannot tell. The message omits the ID of
// the published volume, because that volume might belong to another tenant.
func duplicateUUIDError(r *record.Volume) error {
	return fault.New(fault.Precondition, "%w: %s and a published volume. One is a copy of the other, for example from `zfs send`. Find both with `zfs get tarn:uuid`. Run `tarn adopt` on the copy. If that fails, first move the copy out of the parent dataset",
		ErrDuplicateUUID, r.ID)
}

// markDuplicateUUIDs returns list with a marked copy of each record that has the UUID of another,
// published volume. Both can be published if a backup tool has set the properties of a copy locally. The
// export then stays as it is, because a reconcile would otherwise switch it between the two datasets.
func (s *Set) markDuplicateUUIDs(ctx context.Context, list []*record.Volume) []*record.Volume {
	published := map[string]int{}
	for _, r := range list {
		if len(r.Publications) > 0 {
			published[r.UUID]++
		}
	}
	list = slices.Clone(list)
	for i, r := range list {
		var err error
		switch others := published[r.UUID] - min(len(r.Publications), 1); {
		case r.Err != nil:
		case others > 0:
			err = duplicateUUIDError(r)
		default:
			err = s.CheckUniqueUUID(ctx, r)
		}
		if err != nil {
			marked := *r
			marked.Err, list[i] = err, &marked
		}
	}
	return list
}
