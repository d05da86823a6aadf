package send

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
)

// parallelDestroys is the number of bookmarks that are destroyed at once. They share transaction groups.
const parallelDestroys = 16

// DestroyBookmarks runs a command for each bookmark, because a channel program cannot destroy them (zfs-program(8)).
func (s Sender) DestroyBookmarks(ctx context.Context, bookmarks []zfs.Dataset) error {
	var group errgroup.Group
	group.SetLimit(parallelDestroys)
	for _, b := range bookmarks {
		dataset, name, _ := zfs.CutBookmark(b.Name)
		group.Go(func() error { return s.ZFS.DestroyBookmark(ctx, dataset, name) })
	}
	return group.Wait()
}

// requestedBookmarks returns the bookmarks that a plan takes for snapshots. The receiver has the start of their
// streams, and discards that once a manifest omits them.
func (r *round) requestedBookmarks(plan manifest.Plan) (list []zfs.Dataset) {
	for _, e := range r.tree {
		for _, b := range e.Bookmarks {
			isRequested := slices.ContainsFunc(plan.Transfers, func(t manifest.Transfer) bool { return t.To == manifest.GUID(b) })
			if isRequested && e.Index(manifest.GUID(b)) < 0 {
				list = append(list, b)
			}
		}
	}
	return list
}
