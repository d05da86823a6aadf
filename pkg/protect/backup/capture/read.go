package capture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup/gaps"
	"github.com/tarn-csi/tarn/pkg/protect/backup/incremental"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/volume"
)

var errGone = fault.New(fault.Aborted, "the volume was deleted or rolled back")

// source is a volume and its snapshot, as read under the volume's lock.
type source struct {
	volume   *record.Volume
	snapshot zfs.Dataset
}

func (r *run) readAsJob(ctx context.Context, it *item, snapshot string) (err error) {
	v, relock := it.Volume, func() {}
	ctx, end := r.Pool.BeginJob(ctx, v.ID)
	defer func() {
		if err != nil {
			err = cmp.Or(context.Cause(ctx), err)
		}
		end()
		relock() // calls the KMS, so it follows end, for which a deletion may be waiting
	}()
	s, err := op.Get(ctx, r.Pools.Background("begin backup", r.Pool.Name, v.ID.String()), func(ctx context.Context) (s source, err error) {
		if _, s.volume, err = r.Pools.Load(ctx, v.ID, pool.OnlyUsable); err == nil {
			s.snapshot, err = r.ZFS.Lookup(ctx, snapshot)
		}
		isReplaced := err == nil && s.volume.UUID != v.UUID
		if errors.Is(err, zfs.ErrNotExist) || isReplaced {
			err = errGone
		}
		if err == nil && s.volume.Policy.Backup != r.Target.Name {
			err = fault.New(fault.Aborted, "it was interrupted by a change of its backup target")
		}
		return s, err
	})
	if err != nil {
		return err
	}
	done, err := r.Keys.Use(ctx, s.volume)
	if err != nil {
		return err
	}
	relock = done
	b := &it.draft
	b.GUID, _ = s.snapshot.Value("guid")
	b.SizeBytes, b.ClaimedBytes = s.volume.SizeBytes, s.volume.ClaimedBytes()
	if v.DatasetKind() == volume.Disk {
		b.DataBytes = s.snapshot.Bytes("volsize")
		return r.readDisk(ctx, it, snapshot)
	}
	mount := func(dir string) error { return r.ZFS.MountAt(ctx, snapshot, dir) }
	b.Frozen = frozen(s.snapshot, b.Time)
	parent, err := r.parentOf(ctx, it, s)
	if err != nil {
		return err
	}
	saved, err := r.Target.Repository.SaveFiles(ctx, mount, parent, b.Tags(), r.progressOf(it))
	b.SetData(saved.ID, saved.ReadBytes, saved.UploadedBytes)
	b.Hollow = saved.Hollow
	if incomplete, ok := errors.AsType[*restic.IncompleteError](err); ok {
		b.Missing, err = incomplete.Missing, nil
	}
	if parent.ID == "" {
		it.noteFullRead()
	}
	return err
}

// noteFullRead records that all files or a whole image were read. For an idle volume, that does not count as a write.
func (it *item) noteFullRead() {
	it.draft.FullRead = it.draft.Time
	if !it.mayDiffer() && it.draft.IsComplete() {
		it.draft.SameAs = it.series.Sound().Newest().Content()
	}
}

func (r *run) readDisk(ctx context.Context, it *item, snapshot string) error {
	id, release := r.Scratch.Reserve(ctx, r.Pool)
	container := r.Pool.Dataset(record.IncomingDir)
	clone := container + "/" + record.BackupPrefix + id
	defer release(clone)
	// The command is not canceled, because a killed one could still create the clone after release has run.
	err := r.step().Do(context.WithoutCancel(ctx), func(ctx context.Context) error {
		if err := r.Pools.CreateContainer(ctx, container); err != nil {
			return err
		}
		return r.ZFS.CloneReadOnly(ctx, snapshot, clone)
	})
	if err != nil {
		return pool.WrapError(err, "clone the snapshot")
	}
	device, err := r.ZFS.OpenDevice(ctx, clone, os.O_RDONLY)
	if err != nil {
		return err
	}
	return errors.Join(r.saveDevice(ctx, it, snapshot, device), device.Close())
}

// saveDevice saves segments if the target wants them and the host allows them, and otherwise an image.
func (r *run) saveDevice(ctx context.Context, it *item, snapshot string, device *os.File) error {
	progress, log := r.progressOf(it), r.Pools.Log(it.Volume.ID)
	if r.Target.UsesSegments {
		b, err := incremental.Disk{
			ZFS: r.ZFS, Repository: r.Target.Repository, Snapshot: snapshot, Device: gaps.NewReader(device), Bookmark: it.bookmark,
			Draft: it.draft, Series: it.series, Progress: progress, Log: log,
		}.Save(ctx)
		if err == nil {
			isCleanAudit := b.Audits.Last.Equal(b.Time) && !b.Audits.HasRecentMismatch(b.Time)
			agreesWithPrevious := isCleanAudit || b.Segments.IsIncremental
			if !it.mayDiffer() && b.IsComplete() && agreesWithPrevious {
				b.SameAs = it.series.Sound().Newest().Content()
			}
			b.FullRead = b.Segments.FullRead
			it.draft = b
		}
		if !errors.Is(err, incremental.ErrUnavailable) {
			return err
		}
		log.WithError(err).Warn("saving a disk as an image")
	}
	return r.saveImage(ctx, it, device, progress)
}

// saveImage lets restic read the device itself, which is faster, unless the disk has an unreadable block.
func (r *run) saveImage(ctx context.Context, it *item, device *os.File, progress restic.Progress) (err error) {
	b, to, hasGaps := &it.draft, r.Target.Repository, !it.series.Newest().Unreadable.IsZero()
	var saved restic.Saved
	if !hasGaps {
		saved, err = to.SaveImage(ctx, device, b.DataBytes, b.Tags(), progress)
	}
	if hasGaps || errors.Is(err, unix.EIO) {
		disk := gaps.NewReader(device)
		saved, err = to.SaveImageFrom(ctx, disk, b.DataBytes, b.Tags(), progress)
		b.SetGaps(disk.Gaps(), nil)
	}
	b.SetData(saved.ID, saved.ReadBytes, saved.UploadedBytes)
	it.noteFullRead()
	return err
}

// progressOf reports that the reading of a volume begins, and returns the function for further reports.
func (r *run) progressOf(it *item) restic.Progress {
	done, label, total := r.done, it.draft.Label(), volume.Size(it.draft.DataBytes).Rounded()
	report := func(bytes int64) {
		r.Progress(admin.Progress{Done: done, Total: len(r.items), Text: fmt.Sprintf("%s: %s of %s", label, volume.Size(bytes).Rounded(), total)})
	}
	report(0)
	return report
}
