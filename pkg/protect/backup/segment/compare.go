package segment

import (
	"context"
	"io"
)

// KeepVersions gives the segments the versions that they have in another layout, so that restic finds its lists of the
// unchanged folders in the repository. restic must then get no parent, or it would skip those segments.
func (l Layout) KeepVersions(other Layout) {
	for i, s := range l.Segments {
		if j, exists := other.Find(s.Offset); exists {
			l.Segments[i].Version = other.Segments[j].Version
		}
	}
}

// CountMissed returns how many segments would be wrong in an incremental backup with the predicted layout. actual has
// the allocated segments of the disk, and modified the offsets of those that have other content in the parent.
func CountMissed(ctx context.Context, disk io.ReaderAt, predicted, actual Layout, modified map[int64]bool) (count int, _ error) {
	for _, s := range predicted.Segments {
		if _, exists := actual.Find(s.Offset); s.Version != predicted.Version && (!exists || modified[s.Offset]) {
			count++
		}
	}
	for _, s := range actual.Segments {
		if _, exists := predicted.Find(s.Offset); exists {
			continue
		}
		// Without compression, ZFS allocates blocks of zeros. An Update may have dropped their segment.
		if hasData, err := actual.hasData(ctx, disk, s.Offset); err != nil {
			return 0, err
		} else if hasData {
			count++
		}
	}
	return count, nil
}
