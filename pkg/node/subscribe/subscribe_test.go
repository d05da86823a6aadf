package subscribe

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

// world is a table, the stage records, and hosts that take a second to answer and to disconnect.
type world struct {
	Table
	t     *testing.T
	pools *Pools
	// ending receives a value when a subscription begins to end.
	ending chan struct{}

	mu      sync.Mutex
	records []*stagerecord.Stage
	err     error
	current map[string]bool
}

func start(t *testing.T, records ...*stagerecord.Stage) *world {
	w := &world{t: t, records: records, current: map[string]bool{}, ending: make(chan struct{}, 9)}
	w.pools = New(map[string][]string{"a": {"1", "2"}, "b": {"2", "3"}}, w, quiet.Logger())
	var running sync.WaitGroup
	running.Go(func() { w.pools.Run(t.Context(), w.stages, w.follow) })
	t.Cleanup(running.Wait)
	return w
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) stages() (records []*stagerecord.Stage, err error) {
	w.locked(func() { records, err = w.records, w.err })
	return records, err
}

func (w *world) follow(ctx context.Context, pool string, _ []string, updated func()) {
	w.locked(func() {
		if w.current[pool] {
			w.t.Errorf("pool %s has two subscriptions", pool)
		}
	})
	time.Sleep(time.Second)
	w.locked(func() { w.current[pool] = true })
	updated()
	updated()
	<-ctx.Done()
	w.ending <- struct{}{}
	time.Sleep(time.Second)
	w.locked(func() { delete(w.current, pool) })
}

func (w *world) Locate(_ context.Context, pool, _ string, _ []netip.AddrPort) (_ []netip.AddrPort, err error) {
	w.locked(func() {
		if !w.current[pool] {
			err = errors.New("the table is stale")
		}
	})
	return nil, err
}

func (*world) Release(string) {}

func (*world) Locations() directory.Locations {
	return directory.Locations{{Pool: "a"}: {}, {Pool: "b"}: {}}
}

func (w *world) wantAfter(d time.Duration, want string) {
	w.t.Helper()
	time.Sleep(d)
	var got string
	w.locked(func() { got = strings.Join(slices.Sorted(maps.Keys(w.current)), "") })
	if shown := w.pools.Locations(); got != want || len(shown) != len(want) {
		w.t.Errorf("the node follows %q and shows %v, want %q", got, shown, want)
	}
}

func TestRecordsKeepASubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, &stagerecord.Stage{VolumeID: "a/x"}, &stagerecord.Stage{VolumeID: "unlisted/x"})
		w.wantAfter(2*time.Second, "a")
		w.wantAfter(time.Hour, "a")
		w.locked(func() { w.records, w.err = nil, errors.New("unreadable") })
		w.wantAfter(time.Hour, "ab")
		w.locked(func() { w.err = nil })
		w.wantAfter(122*time.Second, "ab")
		w.wantAfter(2*time.Minute, "")
	})
}

func TestStageWaitsForItsOwnSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		w.wantAfter(time.Second, "")
		for range 2 { // the second stage begins while the first subscription ends
			began := time.Now()
			if _, err := w.pools.Locate(t.Context(), "b", "nfs", nil); err != nil || time.Since(began) > 2*time.Second {
				t.Fatalf("got %v after %s", err, time.Since(began))
			}
			w.wantAfter(time.Hour, "b")
			w.pools.Release("b")
			select {
			case <-w.ending:
			case <-time.After(time.Hour):
				t.Fatal("the subscription does not end")
			}
		}
	})
}

func TestFailedStageKeepsTheSubscriptionForItsRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := w.pools.Locate(ctx, "a", "nfs", nil); err == nil {
			t.Error("the pool is located before an answer")
		}
		w.wantAfter(122*time.Second, "a")
		w.wantAfter(2*time.Minute, "")
	})
}
