package capture

import (
	"encoding/json"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// describe drafts the backup of a volume, without its data.
func (r *run) describe(it *item, now time.Time) error {
	v, last := it.Volume, it.series.Newest()
	it.draft = catalog.Backup{
		Time: wholeSeconds(now), Generation: r.Pool.ImportState().Role.Generation, Serial: catalog.NextSerial(last.Serial, now),
		Driver: r.Driver, Cluster: v.Assignment().Cluster, Volume: v.ID.String(), UUID: v.UUID, Predecessors: record.ReadRestored(v.Dataset).Predecessors,
		Owner: record.ReadOwner(v.Dataset), Request: v.Request, Policy: v.Policy, SizeBytes: v.SizeBytes, ClaimedBytes: v.ClaimedBytes(),
		DataBytes: it.state.Bytes("logicalreferenced"), Encrypted: it.state.EncryptionRoot() != "", Properties: map[string]string{},
		Additions: catalog.Additions{
			Installation: r.Target.Installation, Host: r.Name, Parent: r.parentGUID, AllocatedBytes: allocatedBytes(it.state), Assignment: v.Assignment(),
			Use: v.Use(now), Since: v.BackupSince, Keeps: v.BackupAhead(), SearchedGroup: r.searchedGroup, Retired: record.ReadRestored(v.Dataset).Retired,
		},
	}
	if isWrittenOnHost := it.state.Bytes(record.WrittenSinceRestore) > 0; isWrittenOnHost { // no other backup has its data
		it.draft.Use.IsUnused = false
	}
	if v.DatasetKind() == volume.Disk {
		it.draft.DataBytes, it.draft.Audits = v.SizeBytes, it.series.Audits(now)
	}
	it.draft.FullRead = it.series.LastFullRead()
	changesFormat := it.series.Sound().Newest().HasSegments() && !r.Target.UsesSegments
	it.needsRead = it.series.IsFullReadDue(now) || changesFormat
	for _, name := range catalog.Properties {
		if value, ok := it.state.Stored(name); ok {
			it.draft.Properties[name] = value
		}
	}
	if isSyncUnchosen(v, it.state) {
		delete(it.draft.Properties, "sync")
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

// isSyncUnchosen reports whether a disk's value of sync only reflects its last writer. A restored disk would take the value
// for its administrator's choice, and so keep standard for a writer on the network, or always for a local one.
func isSyncUnchosen(v *record.Volume, state zfs.Dataset) bool {
	value, _ := state.Value("sync")
	_, isOwn := v.Dataset.Own("sync")
	isDefault := !isOwn && value == "standard"
	followsWriter := v.Policy.LocalAccess && class.HasAutomaticSync(v.Dataset)
	return v.DatasetKind() == volume.Disk && (isDefault || followsWriter)
}

// allocatedBytes omits the overhead of raidz, which another pool may not have.
func allocatedBytes(d zfs.Dataset) int64 {
	return min(d.Bytes("referenced"), d.Bytes("logicalreferenced")*max(d.Bytes("copies"), 1))
}
