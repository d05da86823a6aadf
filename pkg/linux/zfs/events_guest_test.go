//go:build guest

package zfs_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func TestGuestUnchangedEventsNeedNoProcess(t *testing.T) {
	w := guestWorld(t)
	var processes atomic.Int32
	c, err := zfs.New(run.New(quiet.Logger(), func(context.Context, run.Child, error) { processes.Add(1) }), stepTimeout)
	w.must(err)
	c.UseModule()
	read := func() (queue []zfs.Event, listed bool) {
		queue, err := c.Events(t.Context())
		w.works(err)
		return queue, processes.Swap(0) > 0
	}
	// The kernel can post an event of its own at any time, such as the report of a slow write.
	readUntilUnchanged := func() []zfs.Event {
		before, _ := read()
		for range 10 {
			queue, listed := read()
			if listed == slices.Equal(queue, before) {
				t.Fatalf("a process ran: %t, although the queue has changed: %t", listed, !listed)
			}
			if before = queue; !listed {
				return queue
			}
		}
		t.Fatal("the queue keeps changing")
		return nil
	}
	readUntilUnchanged()
	name := w.fs("v")
	isNew := func(e zfs.Event) bool { return e.Dataset == name }
	equal(w, "the queue has the new event", slices.ContainsFunc(readUntilUnchanged(), isNew), true)
	realhost.Sh(t, "zpool", "events", "-c")
	queue, _ := read()
	equal(w, "the cleared queue has the event", slices.ContainsFunc(queue, isNew), false)
}
