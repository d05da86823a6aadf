package trash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file takes the savepoints that have a label.

// ManualRequest holds the arguments of TakeManual.
type ManualRequest struct {
	// Volumes has IDs of one pool.
	Volumes []string      `json:"volumes"`
	Name    string        `json:"name"`
	Keep    time.Duration `json:"keep"`
}

var labelPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]*$`)

// Check returns fault.Invalid for a bad name or time.
func (r ManualRequest) Check() error {
	switch {
	case !labelPattern.MatchString(r.Name) || len(r.Name) > record.MaxLabel || strings.HasPrefix(r.Name, "tarn-"):
		return fault.New(fault.Invalid, "the snapshot's name is %q; it must have 1 to %d letters, digits or any of ._:- and begin with a letter or a digit, but not with tarn-",
			volume.Printable(r.Name), record.MaxLabel)
	case r.Keep <= 0:
		return fault.New(fault.Invalid, "the time to keep the snapshot must be positive, such as 7d")
	}
	return nil
}

// Taken is a snapshot of TakeManual.
type Taken struct {
	Volume  string       `json:"volume"`
	Owner   volume.Owner `json:"owner"`
	Name    string       `json:"name"`
	Expires time.Time    `json:"expires"`
}

// TakeManual takes a snapshot of each volume at one instant, or of none.
func (b *Bin) TakeManual(ctx context.Context, req ManualRequest) ([]Taken, error) {
	var ids []volume.ID
	for _, text := range slices.Compact(slices.Sorted(slices.Values(req.Volumes))) {
		id, err := b.pools.ParseVolumeID(text)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	if len(ids) == 0 || slices.ContainsFunc(ids, func(id volume.ID) bool { return id.Pool != ids[0].Pool }) {
		return nil, fault.New(fault.Invalid, "the volumes of a snapshot must be in one pool")
	}
	if err := req.Check(); err != nil {
		return nil, err
	}
	return op.Get(ctx, b.pools.Change(op.Spec{What: "take a snapshot", Background: true}, ids...), func(ctx context.Context) (taken []Taken, _ error) {
		var datasets []zfs.Dataset
		for _, id := range ids {
			_, r, err := b.pools.Load(ctx, id, pool.AllProperties|pool.AllowLocked)
			if err != nil {
				return nil, err
			}
			datasets = append(datasets, r.Dataset)
		}
		point := record.Savepoint{Label: req.Name, Until: time.Now().UTC().Add(req.Keep).Truncate(time.Second)}
		if _, err := b.takeLabeled(ctx, b.pools.Find(ids[0].Pool), datasets, point); err != nil {
			return nil, pool.WrapError(err, "take the snapshot %s in pool %q", req.Name, ids[0].Pool)
		}
		for i, id := range ids {
			taken = append(taken, Taken{id.String(), record.ReadOwner(datasets[i]), point.Label, point.Until})
		}
		return taken, nil
	})
}

// takeLabeled sets the time of the savepoint, and returns its short name. The caller must have locked the volumes.
func (b *Bin) takeLabeled(ctx context.Context, p *pool.Pool, datasets []zfs.Dataset, point record.Savepoint) (string, error) {
	permit, err := b.guard.AdmitSnapshots(ctx, room.SnapshotRequest{Purpose: room.ForSavepoint, Pool: p, Datasets: datasets})
	if err != nil {
		return "", err
	}
	isTaken, points := map[string]bool{}, make([]record.Savepoints, len(datasets))
	for i, d := range datasets {
		if s := permit.Shortage(d.Name); s != nil {
			return "", fault.New(fault.Exhausted, "%s needs %s of free space, but the pool has %s", d.Name, volume.Size(s.WantedBytes()).Rounded(), volume.Size(max(0, s.FreeBytes)).Rounded())
		}
		if points[i], err = b.existingSavepoints(ctx, d, isTaken); err == nil {
			err = checkLabel(d.Name, points[i], point.Label)
		}
		if err != nil {
			return "", err
		}
	}
	for point.At = time.Now().UTC().Truncate(time.Second); isTaken[point.Name()]; {
		point.At = point.At.Add(time.Second)
	}
	var snapshots []string
	for i, d := range datasets { // the entry comes first, because a snapshot without one would never expire
		points[i].Kept = append(points[i].Kept, point)
		if err := b.storeSavepoints(ctx, d.Name, points[i]); err != nil {
			return "", err
		}
		snapshots = append(snapshots, d.Name+"@"+point.Name())
	}
	b.trashes[p].hasSaved.Store(true)
	return point.Name(), b.takeAllOrNone(ctx, permit, snapshots)
}

// existingSavepoints omits the entries that a rollback or an interruption has left. It adds the short names of all the
// dataset's snapshots to isTaken.
func (b *Bin) existingSavepoints(ctx context.Context, d zfs.Dataset, isTaken map[string]bool) (record.Savepoints, error) {
	history, err := b.cfg.ZFS.History(ctx, d.Name)
	exists, points := map[string]bool{}, record.ReadSavepoints(d)
	for _, s := range history {
		if of, name, isSnapshot := zfs.CutSnapshot(s.Name); isSnapshot && of == d.Name {
			exists[name], isTaken[name] = true, true
		}
	}
	points.Kept = slices.DeleteFunc(points.Kept, func(kept record.Savepoint) bool { return !exists[kept.Name()] })
	return points, err
}

func checkLabel(dataset string, points record.Savepoints, label string) error {
	labeled := slices.DeleteFunc(slices.Clone(points.Kept), func(kept record.Savepoint) bool { return kept.Label == "" })
	switch {
	case label == record.TrashLabel: // a volume has at most two, and the property has room for them
	case slices.ContainsFunc(labeled, func(kept record.Savepoint) bool { return kept.Label == label }):
		return fault.New(fault.Exists, "%s already has a snapshot of that name, which lacks any later writes: pass another --name", dataset)
	case len(labeled) >= record.MaxLabeled || len(points.Kept) >= record.MaxSavepoints:
		return fault.New(fault.Exhausted, "%s has %d such snapshots, which is the limit: wait until one expires, or destroy one that you no longer need", dataset, len(labeled))
	}
	return nil
}

func (b *Bin) takeAllOrNone(ctx context.Context, permit room.Permit, snapshots []string) error {
	failures, err := permit.TakeEach(ctx, b.cfg.ZFS, snapshots)
	var taken []string
	for _, name := range snapshots {
		if failures[name] == nil {
			taken = append(taken, name)
		} else {
			err = cmp.Or(err, fmt.Errorf("%s: %w", name, failures[name]))
		}
	}
	if err == nil {
		return nil
	}
	_, undoErr := b.cfg.ZFS.DestroyEach(ctx, taken)
	return errors.Join(err, undoErr)
}

// SnapshotTrashed returns the short name of a snapshot with the last state of a volume in the trash. It takes one that
// lasts for a day, unless an earlier call has done so.
func (b *Bin) SnapshotTrashed(ctx context.Context, of *record.Volume) (name string, _ error) {
	err := b.withTrashed(ctx, of, func(ctx context.Context, p *pool.Pool, r *record.Volume) error {
		points, err := b.existingSavepoints(ctx, r.Dataset, map[string]bool{})
		if err != nil {
			return err
		}
		for _, point := range points.Kept {
			isFromThisStay := point.Until.Add(-holdTime).After(r.Trash.At)
			if point.Label == record.TrashLabel && isFromThisStay && time.Until(point.Until) > holdTime/2 {
				name = point.Name()
				return nil
			}
		}
		name, err = b.takeLabeled(ctx, p, []zfs.Dataset{r.Dataset}, record.Savepoint{Label: record.TrashLabel, Until: time.Now().UTC().Add(holdTime)})
		return err
	})
	return name, pool.WrapError(err, "take a snapshot of volume %s in the trash", of.ID)
}

// dropTrashSnapshots precedes a volume's return, after which the name of those snapshots would mean other data.
func (b *Bin) dropTrashSnapshots(ctx context.Context, r *record.Volume) error {
	points := record.ReadSavepoints(r.Dataset)
	left := points
	for _, point := range points.Kept {
		if point.Label != record.TrashLabel {
			continue
		}
		if err := b.cfg.ZFS.DestroyDeferred(ctx, r.Dataset.Name+"@"+point.Name()); err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return err
		}
		left = left.Without(point.Name())
	}
	if len(left.Kept) == len(points.Kept) {
		return nil
	}
	return b.storeSavepoints(ctx, r.Dataset.Name, left)
}

// HoldForCopy is like Hold for a volume that a clone is about to read, and takes the locks itself.
func (b *Bin) HoldForCopy(ctx context.Context, of *record.Volume) error {
	return b.withTrashed(ctx, of, func(ctx context.Context, _ *pool.Pool, r *record.Volume) error {
		b.Hold(ctx, r)
		return nil
	})
}

func (b *Bin) withTrashed(ctx context.Context, of *record.Volume, work func(context.Context, *pool.Pool, *record.Volume) error) error {
	e := report.TrashEntry{ID: of.ID.String(), Dataset: of.Dataset.Name}
	p, locked, err := b.lockTrashed("read the trash", e)
	if err != nil {
		return err
	}
	return locked.Do(ctx, func(ctx context.Context) error {
		r, err := b.readTrashed(ctx, p, e)
		if r == nil {
			return cmp.Or(err, fault.New(fault.NotFound, "volume %s is no longer in the trash: see `tarn trash list`", of.ID))
		}
		return work(ctx, p, r)
	})
}
