package capture

import (
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const written = "written#" + record.BackupBookmark

// inspect reads the state of all volumes, with all writes that came before the call.
func (r *run) inspect(ctx context.Context) error {
	if err := r.step().Do(ctx, func(ctx context.Context) error { return r.ZFS.Sync(ctx, r.Pool.Parent) }); err != nil {
		return pool.WrapError(err, "flush pool %q", r.Pool.Name)
	}
	if err := r.readStates(ctx, []string{r.Pool.Parent}, r.items); err != nil {
		return err
	}
	return r.dropStaleBookmarks(ctx)
}

func (r *run) readStates(ctx context.Context, below []string, items []*item) error {
	properties := append([]string{written, "guid", "createtxg", "encryptionroot", "logicalreferenced", "referenced"}, catalog.Properties...)
	if slices.ContainsFunc(items, func(it *item) bool { return it.Volume.Use(r.Now()).IsUnused }) {
		properties = append(properties, record.WrittenSinceRestore)
	}
	states, err := op.Get(ctx, r.step(), func(ctx context.Context) (map[string]zfs.Dataset, error) {
		return r.ZFS.Effective(ctx, below, properties)
	})
	if err != nil {
		return pool.WrapError(err, "read the changes in pool %q", r.Pool.Name)
	}
	if guid, ok := states[r.Pool.Parent].Value("guid"); ok {
		r.parentGUID = guid
	}
	for _, it := range items {
		name := it.Volume.Dataset.Name
		it.state, it.bookmark = states[name], states[name+"#"+record.BackupBookmark]
	}
	return nil
}

// hasChanged reports whether the volume must be read.
func (it *item) hasChanged() bool { return it.needsRead || it.mayDiffer() }

// mayDiffer is false only if the volume is proven to equal its last sound backup. There is no threshold,
// because discarding a whole disk writes only a few kibibytes.
func (it *item) mayDiffer() bool {
	bytes, _ := it.state.Value(written)
	guid, isMarked := it.bookmark.Value("guid")
	last := it.series.Sound().Newest()
	mayBeTorn := last.Kind() == volume.Filesystem && last.Frozen == catalog.Span{}
	mayBeForeign := last.Transfer == nil // version 0.4.0 could read another zvol through a stale link
	isUnwritten := bytes == "0" && isMarked && guid == last.GUID
	return !isUnwritten || mayBeTorn || mayBeForeign
}

// frozen returns the span of time within which a backup's snapshot froze the files. That instant lies between the
// request and the property creation, which ZFS sets only when it writes the snapshot out. The span has an extra second
// at each end, because both times are whole seconds, and the kernel's clock for files lags.
func frozen(snapshot zfs.Dataset, requested time.Time) catalog.Span {
	if !record.IsBackupSnapshot(snapshot.Name) {
		return catalog.Span{}
	}
	times := []time.Time{requested, time.Unix(snapshot.Bytes("creation"), 0).UTC()}
	slices.SortFunc(times, time.Time.Compare) // the clock may have been set back
	return catalog.Span{From: times[0].Add(-time.Second), To: times[1].Add(time.Second)}
}

// reuse completes the backups of unchanged volumes with their previous data.
func (r *run) reuse(items ...*item) {
	for _, it := range items {
		last := it.series.Sound().Newest()
		it.IsIdle, it.draft.DataBytes, it.draft.GUID = true, last.DataBytes, last.GUID
		it.draft.Frozen, it.draft.Segments, it.draft.SameAs, it.draft.Hollow = last.Frozen, last.Segments, last.SameAs, last.Hollow
		it.draft.SetData(last.Data, 0, 0)
		it.draft.Uploaded = last.UploadTime()
	}
	r.unconfirmed, r.done = append(r.unconfirmed, items...), r.done+len(items)
}

func wholeSeconds(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }
