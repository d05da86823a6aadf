// Package lost finds the claims and VolumeSnapshots whose data a pool no longer has, as after `zfs destroy` or the pruning of
// another tool. A [Watcher] runs where the cluster can be read, and calls [Host.Find] on the host that serves each pool. The
// package changes nothing.
package lost

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// Interval is the usual time between two calls of Watcher.Check, after which a miss is confirmed.
	Interval = 5 * time.Minute
	// fullInterval is the time between two comparisons of all objects.
	fullInterval = time.Hour
	// A call of Watcher.Find has at most batchIDs IDs, and may take batchTimeout.
	batchIDs     = 100
	batchTimeout = 30 * time.Second
)

// Watcher compares a cluster with its pools. Only Lost is safe for concurrent use.
type Watcher struct {
	// Expected returns the result of kube.ExpectedData.
	Expected func(context.Context) (map[string]string, error)
	// Find reports for the IDs of one pool whether they are lost. It omits those about which it is in doubt.
	Find func(ctx context.Context, pool string, ids []string) (map[string]bool, error)

	nextFull time.Time
	// misses counts how often in a row each ID was missing. It has a zero for an ID about which Find was in doubt.
	misses map[string]int
	last   atomic.Pointer[status.Lost]
}

// Lost returns the objects that were missing in two checks in a row.
func (w *Watcher) Lost() status.Lost {
	if last := w.last.Load(); last != nil {
		return *last
	}
	return status.Lost{}
}

// Check compares all objects if that is due, and otherwise those that were missing or in doubt. The first call does nothing, because the
// pools are not open yet.
func (w *Watcher) Check(ctx context.Context, now time.Time) error {
	isFull := !now.Before(w.nextFull)
	if w.nextFull.IsZero() {
		w.nextFull = now
		return nil
	}
	if !isFull && len(w.misses) == 0 {
		return nil
	}
	// The cluster comes first, because it gets an object only after the pool has the data.
	names, err := w.Expected(ctx)
	if err != nil {
		return err
	}
	byPool, misses := map[string][]string{}, map[string]int{}
	for _, id := range slices.Sorted(maps.Keys(names)) {
		count, needsRecheck := w.misses[id]
		if pool, isValid := poolOf(id); isValid && (isFull || needsRecheck) {
			byPool[pool], misses[id] = append(byPool[pool], id), count
		}
	}
	for _, pool := range slices.Sorted(maps.Keys(byPool)) {
		err = errors.Join(err, w.countMisses(ctx, pool, byPool[pool], misses))
	}
	if w.misses = misses; isFull {
		w.nextFull = now.Add(fullInterval)
	}
	w.last.Store(confirmed(misses, names))
	return err
}

func (w *Watcher) countMisses(ctx context.Context, pool string, ids []string, misses map[string]int) error {
	for batch := range slices.Chunk(ids, batchIDs) {
		limited, cancel := context.WithTimeout(ctx, batchTimeout)
		found, err := w.Find(limited, pool, batch)
		cancel()
		if err != nil {
			return err
		}
		for _, id := range batch {
			if isLost, isKnown := found[id]; isLost {
				misses[id]++
			} else if isKnown {
				delete(misses, id)
			}
		}
	}
	return nil
}

func confirmed(misses map[string]int, names map[string]string) *status.Lost {
	var lost status.Lost
	for id, n := range misses {
		list := &lost.Claims
		if isSnapshot(id) {
			list = &lost.Snapshots
		}
		if n > 1 {
			*list = append(*list, names[id]+" ("+id+")")
		}
	}
	return &lost
}

func isSnapshot(id string) bool {
	_, err := volume.ParseSnapshotID(id)
	return err == nil
}

// poolOf returns false for a handle that Tarn has not made.
func poolOf(id string) (string, bool) {
	if snapshot, err := volume.ParseSnapshotID(id); err == nil {
		return snapshot.Volume.Pool, true
	}
	parsed, err := volume.ParseID(id)
	return parsed.Pool, err == nil
}
