package capture

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// historyTimeout allows for the largest history of a pool, which has a gibibyte.
const historyTimeout = 15 * time.Minute

// dropStaleBookmarks destroys the bookmarks from which their volumes may no longer descend. A `zfs receive -F` discards
// writes as a rollback does, but keeps the bookmarks, so ZFS would not report that change.
func (r *run) dropStaleBookmarks(ctx context.Context) error {
	marked := slices.DeleteFunc(slices.Clone(r.items), func(it *item) bool { return !r.trustsReportedChanges(it) })
	if len(marked) == 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	received, doubt := r.ZFS.Receives(limited, r.Pool.Parent)
	if err := ctx.Err(); err != nil {
		return err
	}
	r.searchedGroup = received.Until
	for _, it := range marked {
		v, cause := it.Volume, doubt
		if doubt == nil && received.Since > r.provenGroup(it) {
			cause = errors.New("the history of the pool no longer includes its last backup")
		}
		if received.LastOf(v.Dataset.Name) > it.bookmark.Bytes("createtxg") {
			cause = errors.New("`zfs receive` has changed it")
		} else if cause == nil {
			continue
		}
		r.Pools.Log(v.ID).WithError(cause).Warn("reading all data of a volume")
		err := r.Pools.ChangeHistory("backup", r.Pool.Name).Do(ctx, func(ctx context.Context) error {
			return r.ZFS.DestroyBookmark(ctx, v.Dataset.Name, record.BackupBookmark)
		})
		it.bookmark, it.Err = zfs.Dataset{}, cmp.Or(it.Err, pool.WrapError(err, "destroy the outdated bookmark"))
	}
	return nil
}

// trustsReportedChanges reports whether a volume's backup relies on the changes that ZFS reports since its bookmark.
// Other backups need no search of the history, because restic reads a whole image, and compares the times of all files.
func (r *run) trustsReportedChanges(it *item) bool {
	hasSegments := it.Volume.DatasetKind() == volume.Disk && r.Target.UsesSegments
	if it.bookmark.Name == "" {
		return false
	}
	return !it.mayDiffer() || hasSegments || it.Volume.HasHadLocalWriter()
}

// provenGroup returns the transaction group up to which the volume is known to descend from its bookmark. An idle volume
// keeps its bookmark, but each of its backups has searched a further part of the history.
func (r *run) provenGroup(it *item) int64 {
	last, created := it.series.Newest(), it.bookmark.Bytes("createtxg")
	guid, _ := it.bookmark.Value("guid")
	if isOfThisPool := guid == last.GUID && last.Generation == r.Pool.ImportState().Role.Generation; !isOfThisPool {
		return created
	}
	return max(created, last.SearchedGroup)
}
