// Package incremental saves the snapshot of a zvol as segments. It decides whether restic reads only the changed
// segments or all of them, and audits the changes that ZFS reports. It takes no snapshot and saves no receipt.
package incremental

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/sendstream"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
)

// ZFS is a part of zfs.Client.
type ZFS interface {
	CheckRanges(isEncrypted bool) error
	ReadRanges(ctx context.Context, s zfs.SendSpec, want sendstream.GUIDs, visit func(sendstream.Range)) error
}

// ErrUnavailable means that this host can save the disk only as an image.
var ErrUnavailable = errors.New("cannot use segments")

// Check returns the reason why this host cannot save a disk as segments, or nil.
func Check(ctx context.Context, z ZFS, to target.Repository, isEncrypted bool) error {
	if err := z.CheckRanges(isEncrypted); err != nil {
		return err
	}
	return to.CheckFUSE(ctx)
}

// Disk describes one backup.
type Disk struct {
	ZFS        ZFS
	Repository target.Repository
	// Device has the content of Snapshot. Each of its gaps makes the backup incomplete.
	Snapshot string
	Device   *gaps.Reader
	// Bookmark is zero if the volume has none.
	Bookmark zfs.Dataset
	// Draft is the backup without its data, and Series has the earlier ones.
	Draft    catalog.Backup
	Series   catalog.Series
	Progress restic.Progress
	Log      logrus.FieldLogger
}

// Save returns the draft with its data. It reads all allocated data unless the changes since a parent are certain.
func (d Disk) Save(ctx context.Context) (catalog.Backup, error) {
	if err := Check(ctx, d.ZFS, d.Repository, d.Draft.Encrypted); err != nil {
		return d.Draft, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if parent, ok := d.parent(); ok {
		b, err := d.saveFrom(ctx, parent)
		if !errors.Is(err, errUnknownChanges) && !errors.Is(err, restic.ErrUnfitParent) {
			return b, err
		}
		d.Log.WithError(err).Warn("reading all data of a disk")
	}
	allocated, _, err := d.allocated(ctx)
	if err != nil {
		return d.Draft, err
	}
	return d.upload(ctx, allocated, nil)
}

// parent returns the backup whose snapshot the bookmark marks. That need not be the newest, because a crash can come
// between a receipt and its bookmark. A bookmark from before a promotion does not count, because the pool may have
// received another history since.
func (d Disk) parent() (_ catalog.Backup, ok bool) {
	guid, isMarked := d.Bookmark.Value("guid")
	for _, e := range slices.Backward(d.Series.Sound()) {
		if isMarked && e.GUID == guid {
			return e.Backup, e.HasSegments() && e.Generation == d.Draft.Generation && e.DataBytes <= d.Draft.DataBytes
		}
	}
	return catalog.Backup{}, false
}

var errUnknownChanges = errors.New("cannot find the changes since the last backup")

func (d Disk) saveFrom(ctx context.Context, parent catalog.Backup) (catalog.Backup, error) {
	predicted, err := d.predict(ctx, parent)
	switch now := d.Draft.Time; {
	case err != nil && (ctx.Err() != nil || errors.Is(err, restic.ErrStalled)):
		return d.Draft, err
	case err != nil:
		return d.Draft, fmt.Errorf("%w: %w", errUnknownChanges, err)
	case parent.Segments.IsAuditDue(now) || d.Draft.Audits.HasRecentMismatch(now):
		return d.audit(ctx, parent, predicted)
	}
	return d.upload(ctx, predicted, &parent)
}

// predict applies the changes since the bookmark to the parent's layout.
func (d Disk) predict(ctx context.Context, parent catalog.Backup) (segment.Layout, error) {
	guid, err := strconv.ParseUint(parent.GUID, 10, 64)
	if err != nil {
		return segment.Layout{}, err
	}
	base, err := d.Repository.ListSegments(ctx, parent.StoredSegments())
	if err != nil {
		return segment.Layout{}, err
	}
	return d.applyStream(ctx, base, d.Bookmark.Name, guid)
}

// allocated returns the layout that a full stream gives. An unreadable block ends that stream, so the layout then comes
// from reading the whole disk. It includes the segments with the unreadable parts.
func (d Disk) allocated(ctx context.Context) (_ segment.Layout, unreadable gaps.List, _ error) {
	l, failure := d.applyStream(ctx, segment.Layout{}, "", 0)
	if errors.Is(failure, sendstream.ErrUnsupported) {
		return l, nil, fmt.Errorf("%w: %w", ErrUnavailable, failure)
	}
	if failure == nil || ctx.Err() != nil {
		return l, nil, failure
	}
	update, _, err := d.newUpdate(segment.Layout{})
	if err == nil {
		unreadable, err = gaps.Scan(ctx, d.Device.Disk, d.Draft.DataBytes, update.Write)
	}
	if err != nil || len(unreadable) == 0 {
		return l, nil, errors.Join(failure, err)
	}
	l, err = update.Layout(ctx, d.Device)
	return l, unreadable, err
}

// newUpdate also returns the GUID of the snapshot.
func (d Disk) newUpdate(base segment.Layout) (*segment.Update, uint64, error) {
	guid, err := strconv.ParseUint(d.Draft.GUID, 10, 64)
	if err != nil {
		return nil, 0, fmt.Errorf("cannot read the GUID of %s: %w", d.Snapshot, err)
	}
	return segment.NewUpdate(base, d.Draft.DataBytes, segment.VersionOf(guid)), guid, nil
}

// applyStream requires fromGUID in the stream itself, because the bookmark may have changed since the run began.
// Ranges from another base would spoil this backup and all later ones.
func (d Disk) applyStream(ctx context.Context, base segment.Layout, from string, fromGUID uint64) (segment.Layout, error) {
	update, guid, err := d.newUpdate(base)
	if err != nil {
		return segment.Layout{}, err
	}
	spec := zfs.SendSpec{From: from, Snapshot: d.Snapshot, IsRaw: d.Draft.Encrypted}
	err = d.ZFS.ReadRanges(ctx, spec, sendstream.GUIDs{From: fromGUID, To: guid}, func(r sendstream.Range) {
		if r.IsHole {
			update.Free(r.Start, r.End)
		} else {
			update.Write(r.Start, r.End)
		}
	})
	if err != nil {
		return segment.Layout{}, err
	}
	return update.Layout(ctx, d.Device)
}

// upload reads all segments if parent is nil.
func (d Disk) upload(ctx context.Context, l segment.Layout, parent *catalog.Backup) (catalog.Backup, error) {
	b, parentID := d.Draft, ""
	b.Segments = catalog.Segments{Summary: l.Summary(), FullRead: b.Time}
	if parent != nil {
		b.Segments.FullRead, b.Segments.IsIncremental, parentID = parent.Segments.FullRead, true, parent.Data
	}
	saved, err := d.Repository.SaveSegments(ctx, d.Device, l, parentID, b.Tags(), d.Progress)
	b.SetData(saved.ID, saved.ReadBytes, saved.UploadedBytes)
	b.SetGaps(d.Device.Gaps(), nil)
	return b, err
}

// audit saves all allocated data, so its backup is right even if the prediction was wrong. It gives way to an
// unreadable block, which an incremental backup can still take from the parent, and then stays due.
func (d Disk) audit(ctx context.Context, parent catalog.Backup, predicted segment.Layout) (catalog.Backup, error) {
	actual, unreadable, err := d.allocated(ctx)
	if err != nil {
		return d.Draft, err
	}
	if trustsChanges := !d.Draft.Audits.HasRecentMismatch(d.Draft.Time); len(unreadable) > 0 && trustsChanges {
		b, err := d.upload(ctx, predicted, &parent)
		b.SetGaps(d.Device.Gaps(), unreadable)
		return b, err
	}
	actual.KeepVersions(predicted)
	b, err := d.upload(ctx, actual, nil)
	if err != nil || !b.IsComplete() { // its zeros would look like unreported changes
		return b, err
	}
	modified, err := d.Repository.ModifiedSegments(ctx, parent.Data, b.Data)
	if err != nil {
		return d.Draft, err
	}
	missed, err := segment.CountMissed(ctx, d.Device, predicted, actual, modified)
	if missed > 0 {
		d.Log.WithField("segments", missed).Error("audit found unreported changes")
	}
	b.Audits = b.Audits.With(b.Time, parent.Segments, missed)
	return b, err
}
