package room

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// AdmitSnapshots takes the volumes by the names of their future snapshots. It returns the snapshots that fit, and
// zfs.ErrNoSpace for each of the others. Only the snapshot of a thick volume takes space at once.
func (g *Guard) AdmitSnapshots(ctx context.Context, p *pool.Pool, volumes map[string]*record.Volume) (admitted []string, refused map[string]error, err error) {
	refused = map[string]error{}
	var room *space
	var taken int64
	for _, name := range slices.Sorted(maps.Keys(volumes)) {
		var needed int64
		if d := volumes[name].Dataset; d.Bytes("refreservation") > 0 {
			if d, err = g.lookup(ctx, d.Name); err != nil && !isMissing(err) {
				return nil, nil, wrapRead(p, err)
			}
			needed = snapshot.NeededBytes(d)
		}
		if needed > 0 && room == nil {
			s, err := g.readSpace(ctx, p, p.Parent)
			if err != nil {
				return nil, nil, err
			}
			room = &s
		}
		if needed > 0 && taken+needed > g.snapshotAllowance(p, *room, 0) {
			refused[name] = fmt.Errorf("the snapshot needs %s: %w", rounded(needed), zfs.ErrNoSpace)
		} else {
			admitted, taken = append(admitted, name), taken+needed
		}
	}
	return admitted, refused, nil
}

// snapshotAllowance has no bottom, because the volumes of a full pool still need their backups. It only keeps a
// snapshot from taking the pool to the level at which the trash evicts a volume with rebind.
func (g *Guard) snapshotAllowance(p *pool.Pool, s space, heldBytes int64) int64 {
	free := s.available + heldBytes
	if level := trash.Floor(s.total); free > level && slices.ContainsFunc(g.sharing(p.Parent), trash.HasVolumes) {
		free -= level
	}
	return max(s.allowance(heldBytes), free/4)
}

// WatchSnapshot returns a context that ends with the cause fault.Exhausted if a temporary snapshot holds space that
// the volumes need. The caller must destroy the snapshot before it calls end.
func (g *Guard) WatchSnapshot(ctx context.Context, p *pool.Pool, name string) (_ context.Context, end func()) {
	w := &snapshotWatch{guard: g, pool: p, name: name}
	ctx, w.cancel = context.WithCancelCause(ctx)
	g.logPoll(p.Name, w.poll(ctx)) // the trash must not yield to a thick volume's snapshot meanwhile
	endWatch := g.watch(ctx, p.Name, pollInterval, w.poll)
	return ctx, func() {
		endWatch()
		w.cancel(nil)
		w.pauseEvictions(false)
	}
}

type snapshotWatch struct {
	guard  *Guard
	pool   *pool.Pool
	name   string
	cancel context.CancelCauseFunc
	last   space
	// resumeEvictions is nil unless evictions are paused.
	resumeEvictions func()
}

func (w *snapshotWatch) pauseEvictions(isWanted bool) {
	if isWanted && w.resumeEvictions == nil {
		w.resumeEvictions = w.guard.pauseEvictions(w.pool)
	} else if !isWanted && w.resumeEvictions != nil {
		w.resumeEvictions()
		w.resumeEvictions = nil
	}
}

func (w *snapshotWatch) poll(ctx context.Context) error {
	g, p := w.guard, w.pool
	available, err := g.available(ctx, p, p.Parent)
	if err != nil {
		return err
	}
	usedBytes, availableBytes := p.Usage()
	if available > 2*trash.Headroom(max(w.last.total, usedBytes+availableBytes)) {
		w.pauseEvictions(false)
		return nil
	}
	if change := available - w.last.available; max(change, -change) < w.last.step() {
		return nil
	}
	held, err := w.heldBytes(ctx)
	var room space
	if err == nil {
		room, err = g.readSpace(ctx, p, p.Parent)
	}
	if err != nil {
		w.pauseEvictions(false)
		return err
	}
	w.last = room
	// The trash need not yield while the pool lacks its headroom only because of this snapshot.
	w.pauseEvictions(held > 0 && room.available+held >= room.headroom())
	if held > g.snapshotAllowance(p, room, held) {
		w.cancel(exhausted(p, fmt.Errorf("it was stopped, because its snapshot holds %s and pool %q has only %s of space left", rounded(held), p.Name, rounded(room.available))))
	}
	return nil
}

// heldBytes returns the space that the pool gets back with the snapshot.
func (w *snapshotWatch) heldBytes(ctx context.Context) (int64, error) {
	dataset, _, _ := zfs.CutSnapshot(w.name)
	d, err := w.guard.lookup(ctx, dataset)
	var s zfs.Dataset
	if err == nil {
		s, err = w.guard.get(ctx, w.name)
	}
	if isMissing(err) {
		return 0, nil
	}
	// A thick volume has reserved the snapshot's new data a second time.
	return max(s.Bytes("used"), min(d.Bytes("refreservation"), s.Bytes("written"))), wrapRead(w.pool, err)
}
