package capture

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

const written = "written#" + record.BackupBookmark

// inspect reads the state of all volumes, with all writes that came before the call.
func (r *run) inspect(ctx context.Context) error {
	if err := r.step().Do(ctx, func(ctx context.Context) error { return r.ZFS.Sync(ctx, r.Pool.Parent) }); err != nil {
		return pool.WrapError(err, "flush pool %q", r.Pool.Name)
	}
	return r.readStates(ctx, []string{r.Pool.Parent}, r.items)
}

func (r *run) readStates(ctx context.Context, below []string, items []*item) error {
	states, err := op.Get(ctx, r.step(), func(ctx context.Context) (map[string]zfs.Dataset, error) {
		return r.ZFS.Effective(ctx, below, append([]string{written, "guid", "encryptionroot", "logicalreferenced"}, catalog.Properties...))
	})
	if err != nil {
		return pool.WrapError(err, "read the changes in pool %q", r.Pool.Name)
	}
	for _, it := range items {
		name := it.Volume.Dataset.Name
		it.state, it.bookmark = states[name], states[name+"#"+record.BackupBookmark]
	}
	return nil
}

// hasChanged is false only if the volume is proven to equal its last sound backup. There is no threshold,
// because discarding a whole disk writes only a few kibibytes.
func (it *item) hasChanged() bool {
	bytes, _ := it.state.Value(written)
	guid, isMarked := it.bookmark.Value("guid")
	return bytes != "0" || !isMarked || guid != it.series.Sound().Newest().GUID
}

// reuse completes the backups of unchanged volumes with their previous data.
func (r *run) reuse(items ...*item) {
	for _, it := range items {
		last := it.series.Sound().Newest()
		it.IsIdle, it.draft.Data, it.draft.DataBytes, it.draft.GUID = true, last.Data, last.DataBytes, last.GUID
	}
	r.unconfirmed, r.done = append(r.unconfirmed, items...), r.done+len(items)
}

// describe drafts the backup of a volume, without its data.
func (r *run) describe(it *item, now time.Time) error {
	v, last := it.Volume, it.series.Newest()
	it.draft = catalog.Backup{
		Time: wholeSeconds(now), Generation: r.Pool.ImportState().Role.Generation, Serial: catalog.NextSerial(last.Serial, now),
		Driver: r.Driver, Cluster: v.Tenure().Cluster, Volume: v.ID.String(), UUID: v.UUID, Predecessors: record.ReadRestored(v.Dataset).Predecessors,
		Owner: record.ReadOwner(v.Dataset), Request: v.Request, Policy: v.Policy, SizeBytes: v.SizeBytes, ClaimedBytes: v.ClaimedBytes(),
		DataBytes: it.state.Bytes("logicalreferenced"), Encrypted: it.state.EncryptionRoot() != "", Properties: map[string]string{},
	}
	if v.DatasetKind() == volume.Disk {
		it.draft.DataBytes = v.SizeBytes
	}
	for _, name := range catalog.Properties {
		if value, ok := it.state.Stored(name); ok {
			it.draft.Properties[name] = value
		}
	}
	switch {
	case it.Err != nil:
		return it.Err
	case it.state.Name == "":
		return errGone
	case last.Generation > it.draft.Generation:
		return fault.New(fault.Precondition, "a promoted copy of pool %q has saved later backups: see `tarn pool status`, or use another target", r.Pool.Name)
	}
	return json.Unmarshal([]byte(v.Name), &it.draft.Name)
}

func wholeSeconds(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }
