package receive

import (
	"cmp"
	"context"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// findMixedRecords marks the filesystems whose recordsize has grown. A marked filesystem is sent in full once in each
// later term, that is, after each change of the active copy.
//
// A rewritten file gets larger blocks on the sender, but keeps its small ones on the copy. An incremental stream in the
// other direction then corrupts that file silently, unless it is raw (https://github.com/openzfs/zfs/pull/18663).
func (r *Round) findMixedRecords(parent zfs.Dataset) step {
	return func(ctx context.Context, l listing) (changed bool, err error) {
		const mark = volume.PropMixedRecords
		term, owners := strconv.FormatUint(r.Term, 10), map[string]manifest.Volume{}
		for _, v := range r.Manifest.Volumes { // each clone follows its origin
			if v.IsDisk || v.Encryption == manifest.OwnKey {
				continue
			}
			size, stored := r.Manifest.RecordBytes(v), ""
			origin, isClone := owners[v.Origin]
			hasGrown := isClone && (origin.Properties[mark] != "" || r.Manifest.RecordBytes(origin) < size)
			if e := l.volumes[v.UUID]; e != nil {
				stored, _ = e.Own(mark)
				hasGrown = hasGrown || cmp.Or(e.Bytes("recordsize"), parent.Bytes("recordsize")) < size
				r.hasOtherBlocks[v.UUID] = stored != term && (stored != "" || v.Properties[mark] != "")
				if hasGrown && stored == "" && !r.hasOtherBlocks[v.UUID] {
					if changed, err = true, r.ZFS.SetAll(ctx, e.Name, []zfs.Setting{{Name: mark, Value: term}}); err != nil {
						return changed, err
					}
				}
			}
			if hasGrown || stored != "" || v.Properties[mark] != "" {
				v.Properties[mark] = term
			}
			for _, s := range v.Snapshots {
				owners[s.GUID] = v
			}
		}
		return changed, nil
	}
}
