//go:build guest

package cases

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/listing"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// countedListings counts the listings that reach ZFS.
type countedListings struct {
	*zfs.Client
	children, snapshots int
}

func (c *countedListings) Children(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	c.children++
	return c.Client.Children(ctx, parent)
}

func (c *countedListings) Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	c.snapshots++
	return c.Client.Snapshots(ctx, parent)
}

// After each command of an administrator or a backup tool, the cached listings equal fresh ones. The
// cache repeats only the listings that the command may have made stale.
func TestCachedListingsFollowTheEvents(t *testing.T) {
	client, err := zfs.New(run.New(quiet.Logger()), time.Minute)
	step(t, err)
	top := host.Pool.Name + "/events"
	parent := top + "/csi"
	realhost.Sh(t, "zfs", "create", "-p", "-u", parent)
	t.Cleanup(func() { realhost.Sh(t, "zfs", "destroy", "-R", top) })
	counted := &countedListings{Client: client}
	cache := listing.New(counted, parent)
	read := func(from listing.ZFS) [2][]zfs.Dataset {
		children, err1 := from.Children(soon(t), parent)
		snapshots, err2 := from.Snapshots(soon(t), parent)
		step(t, errors.Join(err1, err2))
		return [2][]zfs.Dataset{children, snapshots}
	}
	for _, c := range []struct {
		command             string // P is the parent, and T is the dataset above it
		children, snapshots int
	}{
		{"create -u -o tarn:name=a P/a", 1, 1},
		{"list P", 0, 0},
		{"snapshot P/a@hourly", 0, 0},
		{"hold backup P/a@hourly", 0, 0},
		{"bookmark P/a@hourly P/a#cursor", 0, 0},
		{"release backup P/a@hourly", 0, 0},
		{"destroy P/a#cursor", 0, 0},
		{"destroy P/a@hourly", 0, 0},
		{"create -u T/other", 0, 0},
		{"set tarn:node.a=1 P/a", 1, 0},
		{"inherit tarn:node.a P/a", 1, 0},
		{"set refquota=1G P/a", 1, 0},
		{"snapshot -o tarn:name=s P/a@s", 1, 1},
		{"rename P/a@s P/a@t", 1, 1},
		{"clone -o canmount=off P/a@t T/clone", 0, 0},
		{"promote T/clone", 1, 1},
		{"rename -u T/clone P/b", 1, 1},
		{"destroy -d P/b@t", 1, 1},
		{"destroy P/a", 1, 1}, // also destroys the deferred snapshot
	} {
		realhost.Sh(t, "zfs", strings.Fields(strings.NewReplacer(" P", " "+parent, " T", " "+top).Replace(c.command))...)
		queue, err := client.Events(soon(t))
		step(t, err)
		counted.children, counted.snapshots = 0, 0
		cache.Update(queue, 0)
		if got, want := read(cache), read(listing.New(client, parent)); !reflect.DeepEqual(got, want) {
			t.Errorf("after zfs %s, the cache has %+v, want %+v", c.command, got, want)
		}
		if counted.children != c.children || counted.snapshots != c.snapshots {
			t.Errorf("after zfs %s, the cache listed datasets %d times and snapshots %d times; the last events are %+v",
				c.command, counted.children, counted.snapshots, queue[max(0, len(queue)-3):])
		}
	}
}

// The cache reports each command that can free a tombstone, and ignores the snapshots of live volumes.
func TestTombstoneChangesFollowTheEvents(t *testing.T) {
	client, err := zfs.New(run.New(quiet.Logger()), time.Minute)
	step(t, err)
	top := host.Pool.Name + "/swept"
	parent := top + "/csi"
	tombstone := parent + "/" + record.TombstoneDir + "/v"
	realhost.Sh(t, "zfs", "create", "-p", "-u", tombstone)
	t.Cleanup(func() { realhost.Sh(t, "zfs", "destroy", "-R", top) })
	cache := listing.New(client, parent)
	for _, c := range []struct {
		command string // P is the parent, T is the dataset above it, and V is the tombstone
		changed bool
	}{
		{"snapshot V@hourly", true},
		{"snapshot P@hourly", false},
		{"hold backup V@hourly", true},
		{"release backup V@hourly", true},
		{"clone -o canmount=off V@hourly T/clone", true},
		{"destroy T/clone", true},
		{"destroy P@hourly", false},
		{"destroy V@hourly", true},
	} {
		realhost.Sh(t, "zfs", strings.Fields(strings.NewReplacer(" P", " "+parent, " T", " "+top, " V", " "+tombstone).Replace(c.command))...)
		queue, err := client.Events(soon(t))
		step(t, err)
		if cache.Update(queue, 0); cache.TakeTombstoneChanges() != c.changed {
			t.Errorf("after zfs %s, want a change: %t; the last events are %+v", c.command, c.changed, queue[max(0, len(queue)-3):])
		}
	}
}

// The built daemon lists neither its pool nor the events while it is idle. It does not trim if
// trimming is disabled.
func TestIdleDaemonListsNothing(t *testing.T) {
	const pages = "127.0.0.1:19872"
	d := ownDaemon(t, "idle", "--reconcile-interval", "1s", "--trim-interval", "0", "--http-address", pages)
	awaitPasses := func(n float64) {
		goal := metric(t, pages, "tarn_reconcile_rounds_total") + n
		poll.Until(t, "the daemon reconciles", func() bool { return metric(t, pages, "tarn_reconcile_rounds_total") >= goal })
	}
	awaitPasses(3) // the first passes fill the cache
	watch := must[*realdaemon.Children](t, "watch the daemon")(realdaemon.WatchChildren(d.PID()))
	defer watch.Close()
	awaitPasses(2)
	direct, _, err := watch.Take(soon(t))
	step(t, err)
	started := strings.Join(direct, "\n")
	// Each pass reads the parent. A late event of another test can make one of them list the events.
	if strings.Count(started, "zpool events") >= strings.Count(started, "zfs get") || strings.Contains(started, " -d 1 ") || strings.Contains(started, " -t snapshot ") {
		t.Errorf("the idle daemon started:\n%s", started)
	}
	if strings.Contains(metrics(t, pages), "tarn_node_trims_total") {
		t.Error("the daemon trims with --trim-interval 0")
	}
}
