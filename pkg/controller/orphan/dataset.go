package orphan

import (
	"context"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// poolOrphans lists the orphans below a pool's parent dataset. As a side effect, it adds the UUIDs
// and the volume IDs that it finds to uuids and ids.
func (f *Finder) poolOrphans(ctx context.Context, p *pool.Pool, uuids, ids map[string]bool) ([]Orphan, error) {
	if _, err := f.observer.ObserveAvailablePool(ctx, p); err != nil {
		return nil, err
	}
	list, err := op.Get(ctx, f.pools.Read("list orphans", p.Name), func(ctx context.Context) ([]zfs.Dataset, error) {
		if err := p.LoadParentMountpoint(ctx); err != nil {
			return nil, err
		}
		list, err := f.cfg.ZFS.Inventory(ctx, p.Parent)
		return list, pool.WrapParentError(p, err, "list the datasets of pool %q", p.Name)
	})
	if err != nil {
		return nil, err
	}
	found := record.GroupDescendants(list)
	var all []Orphan
	for _, d := range found.Datasets {
		if uuid := record.ExportIDOf(d); uuid != "" {
			uuids[uuid] = true
		}
		if o, orphan := classify(p, d, found); orphan {
			o.pool, o.Bytes = p, d.Bytes("used")
			all = append(all, o)
		} else {
			ids[p.Name+strings.TrimPrefix(d.Name, p.Parent)] = true
		}
		if o, some := foreignSnapshots(d, found.Snapshots[d.Name]); some {
			all = append(all, o)
		}
	}
	return all, nil
}

// classify decides from a dataset's location and properties whether the dataset is an orphan.
// It returns false for a volume, and for the driver's own datasets TombstoneDir and
// IncomingDir.
func classify(p *pool.Pool, d zfs.Dataset, found record.Descendants) (Orphan, bool) {
	rest := strings.TrimPrefix(d.Name, p.Parent+"/")
	dir, name, nested := strings.Cut(rest, "/")
	marked := record.IsMarked(d)
	_, partial := zfs.ParsePartialName(d.Name)
	isDirectlyInDir := !strings.Contains(name, "/")
	isInTombstoneDir := dir == record.TombstoneDir && isDirectlyInDir
	hasTombstoneName := !nested && strings.HasPrefix(dir, record.TombstonePrefix)
	isInIncomingDir := dir == record.IncomingDir && isDirectlyInDir
	_, isScratch := p.ScratchID(d.Name)
	switch {
	case isScratch:
		return Orphan{Kind: KindDataset, Name: d.Name, Removal: RemovalKept, Why: "a temporary dataset of a backup or a restore: a daemon with a backup target destroys it when it is unused"}, true
	case rest == record.TombstoneDir || rest == record.IncomingDir:
		return Orphan{}, false
	case marked && (isInTombstoneDir || hasTombstoneName):
		return tombstoneOrphan(d, found.Snapshots[d.Name]), true
	case isInIncomingDir && (marked || partial):
		return copyOrphan(p, d)
	case !nested && zfs.IsProbeName(dir):
		return Orphan{Kind: KindDataset, Name: d.Name, Removal: RemovalStopped, Why: "a temporary dataset left by an interrupted inspection of another dataset"}, true
	}
	id := volume.ID{Pool: p.Name, Component: rest}
	if _, err := volume.ParseID(id.String()); err == nil && marked {
		return Orphan{}, false
	}
	return Orphan{Kind: KindDataset, Name: d.Name, Removal: RemovalForeign, Why: foreignReason(d, nested, marked)}, true
}

// foreignReason returns the text of Orphan.Why for a dataset that the driver does not
// recognize as its own.
//
// Such a dataset might be a volume whose creation was interrupted by a power loss, but a
// dataset that a user created looks the same. The driver therefore removes the dataset only
// when CreateVolume is called with its name.
func foreignReason(d zfs.Dataset, nested, marked bool) string {
	switch {
	case nested:
		return "a nested dataset, which Tarn never creates"
	case strings.Contains(d.Name, "/"+record.DivergedPrefix):
		return "it has data that the active copy of the pool lacked. Destroy it, or make it a volume with `tarn adopt " + d.Name + " --name NAME`"
	case marked:
		return "it has the properties of a volume, but its name is not a valid volume name: rename it"
	}
	return "it has no volume properties. If a power loss interrupted its creation, CreateVolume with the same name completes it. Otherwise move it elsewhere, or make it a volume with `tarn adopt " + d.Name + "`"
}

// tombstoneOrphan describes a tombstone and its dependents.
func tombstoneOrphan(d zfs.Dataset, snapshots []zfs.Dataset) Orphan {
	o := Orphan{Kind: KindTombstone, Name: d.Name, Removal: RemovalKept}
	var ours, foreign []string
	for _, snapshot := range snapshots {
		_, name, _ := zfs.CutSnapshot(snapshot.Name)
		switch {
		case record.IsForeignSnapshot(snapshot):
			foreign = append(foreign, name)
		case record.IsHiddenName(name):
			ours = append(ours, "clones "+strings.Join(snapshot.Clones(), ", "))
		default:
			ours = append(ours, "snapshot "+name)
		}
	}
	switch {
	case record.ReadTrashMark(d) != nil:
		o.Why = "a deleted volume in the trash: see `tarn trash list`"
	case len(ours) > 0:
		o.Why = "a deleted volume that is kept for " + report.JoinNames(ours)
	case len(foreign) > 0:
		o.Why = "a deleted volume that still has snapshots from other tools. If you no longer need its data, destroy them with `zfs destroy`, or set deleteForeignSnapshots. The snapshots are: " + report.JoinNames(foreign)
	default:
		o.Removal, o.Why = RemovalStopped, "a deleted volume without dependents: the daemon destroys it in the next reconcile"
	}
	return o
}

// copyOrphan describes an unfinished full copy.
func copyOrphan(p *pool.Pool, d zfs.Dataset) (Orphan, bool) {
	whole, partial := zfs.ParsePartialName(d.Name)
	if !partial {
		whole = d.Name
	}
	o := Orphan{Kind: KindCopy, Name: d.Name, Removal: RemovalStopped,
		volume: volume.ID{Pool: p.Name, Component: strings.TrimPrefix(whole, p.Dataset(record.IncomingDir)+"/")}}
	o.Why = fmt.Sprintf("an unfinished copy: CreateVolume of %s resumes it, DeleteVolume removes it", o.volume)
	if _, err := volume.ParseID(o.volume.String()); err != nil {
		o.Removal, o.Why = RemovalForeign, "it is among the unfinished copies, but its name is not a valid volume name"
	}
	return o, true
}

// foreignSnapshots returns one Orphan that summarizes the snapshots of d that other tools
// created. It returns false if there are no such snapshots.
func foreignSnapshots(d zfs.Dataset, snapshots []zfs.Dataset) (Orphan, bool) {
	var names []string
	var each int64
	for _, snapshot := range snapshots {
		if record.IsForeignSnapshot(snapshot) {
			_, name, _ := zfs.CutSnapshot(snapshot.Name)
			names = append(names, name)
			each += snapshot.Bytes("used")
		}
	}
	if len(names) == 0 {
		return Orphan{}, false
	}
	o := Orphan{Kind: KindSnapshots, Name: d.Name, Bytes: each, Removal: RemovalForeign, Why: "made by another tool: " + report.JoinNames(names)}
	if len(names) == len(snapshots) {
		o.Bytes = d.Bytes("usedbysnapshots") // includes blocks shared between snapshots
	}
	return o, true
}
