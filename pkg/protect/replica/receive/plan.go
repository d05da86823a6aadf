package receive

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// commonBase returns the GUID of the newest snapshot from which streams can complete a volume, or "". ZFS cannot
// insert a snapshot, so the copy must have all required snapshots that are older.
func commonBase(v manifest.Volume, snapshots []zfs.Dataset) (guid string) {
	has := map[string]bool{}
	for _, s := range snapshots {
		has[manifest.GUID(s)] = true
	}
	for _, s := range v.Snapshots {
		if has[s.GUID] {
			guid = s.GUID
		} else if s.IsRequired {
			break
		}
	}
	return guid
}

func isWritten(d zfs.Dataset) bool { return d.Bytes("written") > 0 }

// hasChangedSince reports whether a dataset differs from one of its snapshots.
func hasChangedSince(e *manifest.Entry, guid string) bool {
	return isWritten(e.Dataset) || slices.ContainsFunc(e.Snapshots[e.Index(guid)+1:], isWritten)
}

// canExtend reports whether streams can complete a dataset without a rollback.
func canExtend(v manifest.Volume, e *manifest.Entry) bool {
	base := commonBase(v, historyOf(e, v.UUID))
	i := e.Index(base)
	if i < 0 {
		return false
	}
	if hasOwnWrites := e.ResumeToken() == "" && isWritten(e.Dataset); hasOwnWrites {
		return false
	}
	isObstacle := func(s zfs.Dataset) bool { return !canStay(v, e, base, s) }
	return !slices.ContainsFunc(e.Snapshots[i+1:], isObstacle)
}

// canStay reports whether streams can follow a snapshot that is newer than the common base. ZFS accepts a stream
// after empty snapshots, unless the stream is raw (recv_begin_check_existing_impl).
func canStay(v manifest.Volume, e *manifest.Entry, base string, s zfs.Dataset) bool {
	if !record.IsForeignSnapshot(s) || isWritten(s) {
		return false
	}
	if isRaw := v.Encryption == manifest.OwnKey; !isRaw {
		return true
	}
	needsNoStream := v.IsCurrentAt(base) && hasSameKey(v, e)
	return needsNoStream
}

// mustRestart reports whether the volume needs a full stream, for which a dataset is of no use.
func (r *Round) mustRestart(l listing, uuid string, e *manifest.Entry) bool {
	if r.restarts[uuid] {
		return true
	}
	old := l.volumes[uuid]
	if old == nil {
		return false
	}
	isOldUnusable := isDamaged(old) || r.hasSplitKey[uuid] || r.hasOtherBlocks[uuid]
	if !isOldUnusable {
		return false
	}
	mayShareBlocks := e == old || e.Origin != nil
	return mayShareBlocks
}

// historyOf returns the snapshots that a dataset will have as the volume with the given UUID.
func historyOf(e *manifest.Entry, uuid string) []zfs.Dataset {
	if isReplacement(e, uuid) {
		return slices.Concat(e.Origin.Snapshots[:e.Origin.Index(e.OriginGUID)+1], e.Snapshots)
	}
	return e.Snapshots
}

// isReplacement reports whether a partial dataset is a clone of the volume that it will replace.
func isReplacement(e *manifest.Entry, uuid string) bool {
	return e.Origin != nil && e.Origin.IsVolume() && e.Origin.UUID() == uuid
}

// plan fills in r.Plan and r.pending.
func (r *Round) plan(ctx context.Context, l listing) error {
	// names has the snapshots that exist or will have arrived, by GUID.
	names, isUnreadable := map[string]string{}, map[string]bool{}
	for _, entries := range []map[string]*manifest.Entry{l.volumes, l.partials} {
		for _, e := range entries {
			for _, s := range e.Snapshots {
				hasOtherBlocks := e.IsVolume() && r.hasOtherBlocks[e.UUID()]
				names[manifest.GUID(s)] = s.Name
				isUnreadable[s.Name] = isDamaged(e) || hasOtherBlocks
			}
		}
	}
	r.Plan.Held = slices.Sorted(maps.Keys(names))
	maps.DeleteFunc(names, func(_, name string) bool { return isUnreadable[name] }) // a clone would share the damage
	for _, v := range r.intact() {
		r.fail(v, r.planVolume(ctx, v, l, names))
	}
	r.before, r.restarts = l, nil
	return ctx.Err()
}

// planVolume chooses the dataset that receives a volume, and plans its streams.
func (r *Round) planVolume(ctx context.Context, v manifest.Volume, l listing, names map[string]string) error {
	old, e := l.volumes[v.UUID], l.partials[v.UUID]
	if e == nil && r.mustRestart(l, v.UUID, old) {
		old, v.Origin = nil, ""
	}
	if e == nil && old != nil && canExtend(v, old) {
		e = old
	}
	if e == nil {
		// A replacement that cannot fit would fill the pool, and stop the other volumes.
		hasOldCopy, hasOrigin := l.volumes[v.UUID] != nil, names[v.Origin] != ""
		hasBase := old != nil && commonBase(v, old.Snapshots) != ""
		if hasOldCopy && !hasOrigin && !hasBase {
			needed := v.Snapshots[len(v.Snapshots)-1].DataBytes
			if needed > r.availableBytes {
				return fmt.Errorf("its full stream needs %s beside the old copy: free up space on the receiver", volume.Size(needed).Rounded())
			}
			r.availableBytes -= needed
		}
		r.planPartial(v, old, names)
		return nil
	}
	from := commonBase(v, historyOf(e, v.UUID))
	if token := e.ResumeToken(); token != "" {
		base, to, err := r.ZFS.ResumePoint(ctx, token)
		if err != nil {
			return err
		}
		r.add(v, e.Name, manifest.Transfer{From: base, To: to, Token: token}, stream{isResumed: true, keyedDataset: e.Name}, names)
		from = to
	} else if v.IsCurrentAt(from) && hasSameKey(v, e) {
		return nil
	}
	r.addAfter(v, e.Name, from, stream{keyedDataset: e.Name}, names)
	return r.raiseQuotas(ctx, v, e)
}

// planPartial plans a new dataset. It shares the blocks of the old dataset or of the volume's origin.
func (r *Round) planPartial(v manifest.Volume, old *manifest.Entry, names map[string]string) {
	var first stream
	from, origin := v.Origin, names[v.Origin]
	if old != nil {
		if base := commonBase(v, old.Snapshots); base != "" {
			from, origin = base, old.Snapshots[old.Index(base)].Name
		}
	}
	if origin == "" {
		from = ""
	} else {
		first.Properties = []zfs.Setting{{Name: "origin", Value: origin}}
		first.keyedDataset, _, _ = zfs.CutSnapshot(origin)
	}
	if v.IsDisk {
		// Without this, the host would scan the partitions of the volume.
		first.Properties = append(first.Properties, zfs.Setting{Name: "volmode", Value: "dev"})
	}
	r.addAfter(v, r.child(partialPrefix+v.UUID), from, first, names)
}

// addAfter plans a stream for each needed snapshot after from. next describes the first of them.
func (r *Round) addAfter(v manifest.Volume, dataset, from string, next stream, names map[string]string) {
	for _, s := range v.Snapshots[v.Index(from)+1:] {
		if s.IsKept() || s.Name == r.Manifest.Round {
			r.add(v, dataset, manifest.Transfer{From: from, To: s.GUID}, next, names)
			from, next = s.GUID, stream{keyedDataset: dataset}
		}
	}
}

// add plans one stream. A snapshot gets its real name only after its properties, because it would
// otherwise look like the snapshot of another tool.
func (r *Round) add(v manifest.Volume, dataset string, t manifest.Transfer, s stream, names map[string]string) {
	t.UUID, s.GUID, s.Snapshot = v.UUID, t.To, dataset+"@"+r.Manifest.Prefix()+t.To
	names[t.To], s.isIncremental = s.Snapshot, t.From != ""
	if !s.isResumed {
		s.bytes = v.StreamBytes(t.From, t.To)
	}
	r.Plan.Transfers, r.pending[v.UUID] = append(r.Plan.Transfers, t), append(r.pending[v.UUID], s)
}
