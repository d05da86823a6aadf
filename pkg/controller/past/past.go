package past

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Finder serves the daemon, because only that has the index of deleted volumes.
type Finder struct {
	ZFS   pool.ZFS
	Pools *pool.Set
	Bin   *trash.Bin
}

// State is a snapshot with its volume.
type State struct {
	Volume   *record.Volume
	Snapshot report.SnapshotEntry
}

// Find takes any name of a volume, and any name of a snapshot. It prefers the live volume. The name record.TrashLabel
// selects the last state of a volume in the trash. After fault.NotFound, the result has only the live volume, if one exists.
func (f Finder) Find(ctx context.Context, name, snapshotName string) (State, error) {
	name, snapshotName = strings.TrimSpace(name), strings.TrimSpace(snapshotName)
	live, missing := f.findLive(ctx, name, snapshotName)
	if fault.Kind(missing) != fault.NotFound {
		return live, missing
	}
	deleted, err := f.deletedVolumes(ctx, name, live.Volume)
	if err != nil {
		return State{}, err
	}
	if snapshotName == record.TrashLabel {
		return f.lastState(ctx, name, deleted)
	}
	var found []State
	var uuids []string
	for _, r := range deleted {
		switch s, err := f.read(ctx, r, snapshotName); {
		case err == nil:
			found, uuids = append(found, s), append(uuids, r.UUID)
		case fault.Kind(err) != fault.NotFound:
			return State{}, err
		case live.Volume == nil:
			missing = err
		}
	}
	if len(found) == 0 {
		return live, missing
	}
	return found[0], checkOnlyOne(name, uuids)
}

func checkOnlyOne(name string, uuids []string) error {
	if len(uuids) > 1 {
		return fault.New(fault.Invalid, "%q matches several deleted volumes: use one of the UUIDs %s", volume.Printable(name), volume.ShortList(uuids))
	}
	return nil
}

func (f Finder) findLive(ctx context.Context, name, snapshotName string) (State, error) {
	text, err := f.Pools.FindVolume(ctx, name)
	if err != nil {
		return State{}, err
	}
	id, err := f.Pools.ParseVolumeID(text)
	if err != nil {
		return State{}, err
	}
	r, err := op.Get(ctx, f.Pools.ReadVolume("read volume", id), func(ctx context.Context) (*record.Volume, error) {
		_, r, err := f.Pools.Load(ctx, id, pool.AllProperties)
		return r, err
	})
	switch {
	case err != nil:
		return State{}, err
	case snapshotName == record.TrashLabel: // a volume that has left the trash can still have such a snapshot
		return State{Volume: r}, fault.New(fault.NotFound, "volume %s is not in the trash", id)
	}
	return f.read(ctx, r, snapshotName)
}

// deletedVolumes returns those that have the name, or the ID or the claim of live, which can be nil.
func (f Finder) deletedVolumes(ctx context.Context, name string, live *record.Volume) (list []*record.Volume, _ error) {
	for _, p := range f.Pools.All() {
		if p.Err() != nil {
			continue
		}
		if err := f.Pools.AwaitSnapshots(ctx, p.Name); err != nil {
			return nil, err
		}
		for _, r := range p.Index.ListTombstones() {
			owner := record.ReadOwner(r.Dataset)
			precedesLive := live != nil && name != live.UUID && (r.ID == live.ID || owner.Claim != "" && owner.HasClaimOf(record.ReadOwner(live.Dataset)))
			if precedesLive || record.RefersTo(name, r.ID.String(), r.UUID, r.Dataset.Name, owner) {
				list = append(list, r)
			}
		}
	}
	slices.SortFunc(list, func(a, b *record.Volume) int { return strings.Compare(a.UUID, b.UUID) })
	return list, nil
}

func (f Finder) lastState(ctx context.Context, name string, deleted []*record.Volume) (State, error) {
	deleted = slices.DeleteFunc(deleted, func(r *record.Volume) bool { return r.Trash == nil })
	var uuids []string
	for _, r := range deleted {
		uuids = append(uuids, r.UUID)
	}
	if len(uuids) == 0 {
		return State{}, fault.New(fault.NotFound, "%q is not in the trash: use a volume from `tarn trash list`", volume.Printable(name))
	}
	if err := checkOnlyOne(name, uuids); err != nil {
		return State{}, err
	}
	snapshotName, err := f.Bin.SnapshotTrashed(ctx, deleted[0])
	if err != nil {
		return State{}, err
	}
	return f.read(ctx, deleted[0], snapshotName)
}

// read reads the volume again, because the index has only some of its properties.
func (f Finder) read(ctx context.Context, of *record.Volume, snapshotName string) (State, error) {
	p := f.Pools.Find(of.ID.Pool)
	return op.Get(ctx, f.Pools.Read("list snapshots", p.Name), func(ctx context.Context) (State, error) {
		d, err := f.ZFS.Get(ctx, of.Dataset.Name)
		if err != nil {
			return State{}, pool.WrapError(err, "read volume %s", of.ID)
		}
		r, err := record.ParseUsable(of.ID, d)
		if err != nil {
			return State{}, err
		}
		history, err := f.ZFS.History(ctx, d.Name)
		if err != nil {
			return State{}, pool.WrapError(err, "list the snapshots of volume %s", of.ID)
		}
		var entries []report.SnapshotEntry
		for _, s := range history {
			if dataset, _, isSnapshot := zfs.CutSnapshot(s.Name); isSnapshot && dataset == d.Name {
				entries = append(entries, snapshot.EntryOf(p.Layout, d, s))
			}
		}
		at, err := report.FindSnapshot(of.ID, entries, snapshotName)
		if err != nil {
			return State{Volume: r}, err
		}
		return State{r, entries[at]}, nil
	})
}

// BeginJob is like pool.Pool.BeginJob for a read of the state. It fails if the snapshot has gone since Find.
func (f Finder) BeginJob(ctx context.Context, s State) (_ context.Context, end func(), _ error) {
	p, id := f.Pools.Find(s.Volume.ID.Pool), s.Volume.ID
	job, lock := id, id.String()
	if s.Snapshot.VolumeDeleted {
		job, lock = trash.JobID(s.Volume), trash.LockKey(p)
	}
	ctx, end = p.BeginJob(ctx, job)
	return ctx, end, f.Pools.Background("begin reading files", id.Pool, lock).Do(ctx, func(ctx context.Context) error {
		d, err := f.ZFS.Lookup(ctx, s.Snapshot.Dataset)
		if guid, _ := d.Value("guid"); err == nil && guid != s.Snapshot.GUID {
			return fault.New(fault.Aborted, "volume %s has just changed: repeat the command", id)
		}
		return pool.WrapError(err, "read snapshot %s", s.Snapshot.Label())
	})
}
