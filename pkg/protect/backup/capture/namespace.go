package capture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// backUpTogether saves the state that the volumes have at one instant.
func (r *run) backUpTogether(ctx context.Context, items []*item) {
	req := room.SnapshotRequest{Purpose: room.ForBackup, Pool: r.Pool}
	var names []string
	for _, it := range items {
		// Each snapshot has its own ID, because a slow upload keeps only its own.
		it.snapshot = r.newTemporary(ctx, it.Volume)
		req.Datasets, names = append(req.Datasets, it.Volume.Dataset), append(names, it.snapshot.name)
	}
	now := wholeSeconds(r.Now())
	var failures map[string]error
	err := cmp.Or(r.reach.err(), ctx.Err())
	mayExist := err == nil
	defer func() { releaseSnapshots(r.inForeground(items), mayExist) }()
	// The snapshot of a thick volume takes its space at once, before watch can give it up. Evictions pause until then,
	// so that a temporary snapshot does not push volumes out of the trash.
	resumeEvictions := r.Room.PauseEvictions(r.Pool)
	if err == nil {
		failures, err = op.Get(ctx, r.Pools.ChangeHistory("backup", r.Pool.Name), func(ctx context.Context) (map[string]error, error) {
			permit, err := r.Room.AdmitSnapshots(ctx, req)
			if err != nil {
				return nil, err
			}
			return permit.TakeEach(ctx, r.ZFS, names)
		})
	}
	if err == nil {
		err = r.inspectIdleAgain(ctx, items)
	}
	unread := slices.DeleteFunc(slices.Clone(items), func(it *item) bool { return err == nil && it.hasChanged() })
	releaseSnapshots(unread, mayExist)
	for _, it := range items {
		if err == nil && failures[it.snapshot.name] == nil && it.hasChanged() {
			r.watch(ctx, it)
		}
	}
	resumeEvictions()
	// Small volumes come first, so that they do not wait for a large one.
	slices.SortStableFunc(items, func(a, b *item) int { return cmp.Compare(a.draft.DataBytes, b.draft.DataBytes) })
	for _, it := range items {
		it.draft.Time = now
		switch failure := failures[it.snapshot.name]; {
		case err != nil:
			it.Err = err
		case !it.hasChanged():
			r.reuse(it)
		case errors.Is(failure, zfs.ErrNoSpace):
			r.saveOlderState(ctx, it)
		case errors.Is(failure, zfs.ErrNotExist):
			it.Err = errGone
		case failure != nil:
			it.Err = pool.WrapError(failure, "take a snapshot")
		default:
			r.save(ctx, it, it.snapshot.name, func(err error) error {
				if it.awaitsBookmark = it.draft.HasSegments(); err == nil && !it.awaitsBookmark {
					r.moveBookmark(ctx, it, it.snapshot.name)
				}
				return err
			})
		}
	}
	r.confirmBeforeRelease(ctx)
}

// inspectIdleAgain finds the volumes that have changed between the start of the run and their snapshot.
func (r *run) inspectIdleAgain(ctx context.Context, items []*item) error {
	idle := slices.DeleteFunc(slices.Clone(items), (*item).mayDiffer)
	var names []string
	for _, it := range idle {
		names = append(names, it.Volume.Dataset.Name)
	}
	if len(idle) == 0 || r.readStates(ctx, names, idle) == nil {
		return nil
	}
	return r.readStates(ctx, []string{r.Pool.Parent}, idle) // slower, but tolerates a deleted volume
}

// saveOlderState saves the newest existing snapshot of a volume for which the pool has no room. It always
// sets an error, because the backup is still due.
func (r *run) saveOlderState(ctx context.Context, it *item) {
	full := fault.New(fault.Exhausted, "pool %q has no room for a snapshot: free up space", r.Pool.Name)
	dataset := it.Volume.Dataset.Name
	history, err := op.Get(ctx, r.step(), func(ctx context.Context) ([]zfs.Dataset, error) { return r.ZFS.History(ctx, dataset) })
	for _, d := range slices.Backward(history) {
		if !strings.HasPrefix(d.Name, dataset+"@") || record.IsRoundSnapshot(d.Name) || record.IsBackupSnapshot(d.Name) {
			continue
		}
		if it.draft.Time = time.Unix(d.Bytes("creation"), 0).UTC(); !it.draft.Time.After(it.series.Undamaged().Newest().Time) {
			break
		}
		r.save(ctx, it, d.Name, func(err error) error {
			if err != nil {
				return fmt.Errorf("%w; an older snapshot failed too: %v", full, err)
			}
			return fmt.Errorf("%w; the snapshot of %s was read instead", full, it.draft.Time.Format(time.RFC3339))
		})
		return
	}
	it.Err = errors.Join(full, err)
}

// moveBookmark may precede the receipt, because a bookmark counts only if a receipt has its GUID. For segments it
// follows the receipt, because a failure between the two would otherwise cost a read of all data.
func (r *run) moveBookmark(ctx context.Context, it *item, snapshot string) {
	if it.draft.HasSegments() && !it.draft.IsComplete() {
		return // the next backup needs the last complete one as its parent
	}
	v, hasBookmark := it.Volume, it.bookmark.Name != ""
	err := r.Pools.ChangeHistory("backup", r.Pool.Name).Do(ctx, func(ctx context.Context) error {
		if hasBookmark {
			if err := r.ZFS.DestroyBookmark(ctx, v.Dataset.Name, record.BackupBookmark); err != nil {
				return err
			}
		}
		return r.ZFS.Bookmark(ctx, snapshot, record.BackupBookmark)
	})
	if err != nil {
		r.Pools.Log(v.ID).WithError(err).Warn("cannot create a bookmark; the next backup reads the volume again")
	}
}
