package capture

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/sendstream"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
)

// parentOf returns the backup from which restic may take unchanged files, or the zero value if it must read all files.
// The bookmark must prove that the volume descends from that backup, because a rollback or a promotion can bring back
// other content with the same ctime.
func (r *run) parentOf(ctx context.Context, it *item, s source) (restic.Parent, error) {
	last := it.series.Undamaged().Newest().Backup
	guid, isMarked := it.bookmark.Value("guid")
	descendsFromLast := isMarked && guid == last.GUID
	if !descendsFromLast || it.needsRead || last.Frozen == (catalog.Span{}) {
		return restic.Parent{}, nil
	}
	parent := restic.Parent{ID: last.Data, From: last.Frozen.From, To: last.Frozen.To}
	// NFS sets the ctime for each write. For a local writer, only the first write to a clean mapped page does
	// (filemap_page_mkwrite in mm/filemap.c). The volume was read after the snapshot, so it has the mark of any such writer.
	if !s.volume.HasHadLocalWriter() {
		return parent, nil
	}
	written, doubt := r.writtenSince(ctx, last, it, s.snapshot.Name)
	if err := ctx.Err(); err != nil {
		return restic.Parent{}, err
	}
	if doubt != nil {
		r.Pools.Log(it.Volume.ID).WithError(doubt).Warn("reading all files of a dataset")
		return restic.Parent{}, nil
	}
	parent.Written, parent.Hollow = written, last.Hollow
	return parent, nil
}

// writtenSince returns the inode numbers of the files whose content ZFS has changed since the snapshot of a backup.
// It requires both GUIDs in the stream itself, because the bookmark may have changed since the run began.
func (r *run) writtenSince(ctx context.Context, last catalog.Backup, it *item, snapshot string) ([]uint64, error) {
	if last.Generation != it.draft.Generation { // the pool may have received another history as a standby
		return nil, errors.New("the pool was promoted since the last backup")
	}
	if err := r.ZFS.CheckRanges(it.draft.Encrypted); err != nil {
		return nil, err
	}
	from, fromErr := strconv.ParseUint(last.GUID, 10, 64)
	to, toErr := strconv.ParseUint(it.draft.GUID, 10, 64)
	if err := errors.Join(fromErr, toErr); err != nil {
		return nil, fmt.Errorf("cannot read the GUID of a snapshot: %w", err)
	}
	spec := zfs.SendSpec{From: it.bookmark.Name, Snapshot: snapshot, IsRaw: it.draft.Encrypted}
	return r.ZFS.ChangedObjects(ctx, spec, sendstream.GUIDs{From: from, To: to})
}
