package room

import (
	"context"
	"fmt"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// WatchSnapshot returns a context that ends with the cause fault.Exhausted if the temporary snapshots of a ZFS pool
// hold space that the volumes need, and this one is among the largest. The caller must destroy the snapshot before
// it calls end.
func (g *Guard) WatchSnapshot(ctx context.Context, p *pool.Pool, name string) (_ context.Context, end func()) {
	w := &snapshotWatch{guard: g, pool: p, name: name, all: &g.ledgerOf(p).snapshots}
	ctx, w.cancel = context.WithCancelCause(ctx)
	g.logPoll(p.Name, w.poll(ctx)) // the trash must not yield to a thick volume's snapshot meanwhile
	endWatch := g.watch(ctx, p.Name, pollInterval, w.poll)
	return ctx, func() {
		endWatch()
		w.cancel(nil)
		if sum, _ := w.all.set(name, 0); sum == 0 {
			w.pauseEvictions(false)
		}
	}
}

// holdings has the space that the temporary snapshots of a ZFS pool hold.
type holdings struct {
	mu    sync.Mutex
	bytes map[string]int64
	// resumeEvictions is nil unless evictions are paused.
	resumeEvictions func()
}

// set stores the bytes of one snapshot, and returns the sum and the number of all that hold any.
func (h *holdings) set(name string, bytes int64) (sum, count int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.bytes[name] = bytes
	if bytes == 0 {
		delete(h.bytes, name)
	}
	for _, n := range h.bytes {
		sum += n
	}
	return sum, int64(len(h.bytes))
}

type snapshotWatch struct {
	guard  *Guard
	pool   *pool.Pool
	name   string
	all    *holdings
	cancel context.CancelCauseFunc
	// last and held are from the last reading.
	last Space
	held int64
}

func (w *snapshotWatch) pauseEvictions(isWanted bool) {
	h := w.all
	h.mu.Lock()
	defer h.mu.Unlock()
	if isWanted && h.resumeEvictions == nil {
		h.resumeEvictions = w.guard.PauseEvictions(w.pool)
	} else if !isWanted && h.resumeEvictions != nil {
		h.resumeEvictions()
		h.resumeEvictions = nil
	}
}

func (w *snapshotWatch) poll(ctx context.Context) error {
	g, p := w.guard, w.pool
	available, err := g.available(ctx, p, p.Parent)
	if err != nil {
		return err
	}
	usedBytes, availableBytes := p.Usage()
	if available > 2*Headroom(max(w.last.total, usedBytes+availableBytes)) {
		return nil
	}
	if change := available - w.last.available; max(change, -change) >= w.last.step() {
		held, err := w.heldBytes(ctx)
		var room Space
		if err == nil {
			room, err = g.readSpace(ctx, p, p.Parent)
		}
		if err != nil {
			w.pauseEvictions(false)
			return err
		}
		w.last, w.held = room, held
	}
	sum, count := w.all.set(w.name, w.held)
	// The trash need not yield while the pool lacks its headroom only because of the snapshots.
	w.pauseEvictions(sum > 0 && w.last.available+sum >= w.last.headroom())
	allHoldTooMuch := sum > g.snapshotAllowance(p, w.last, sum)
	isAmongLargest := w.held*count >= sum
	if allHoldTooMuch && isAmongLargest {
		w.cancel(g.exhausted(p, fmt.Errorf("it was stopped, because its snapshot holds %s and pool %q has only %s of space left", rounded(w.held), p.Name, rounded(w.last.available))))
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
