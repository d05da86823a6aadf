package replica_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/protect/replica/peer"
)

// hourly returns the name of a volume's scheduled snapshot.
func hourly(name string, hour int64) string {
	return name + "@" + record.ScheduledName(time.Unix(hour*3600, 0))
}

// schedule changes a volume and takes its snapshot in each of the hours.
func (h *host) schedule(name string, hours ...int64) {
	for _, hour := range hours {
		h.write(name, fmt.Sprint(hour))
		h.snapshot(hourly(name, hour))
	}
}

func followsSchedules(t *testing.T, a, b *host) {
	a.create("share", "disk")
	a.schedule("share", 1, 2, 3)
	a.clone(hourly("share", 1), "clone")
	a.sync()
	b.get(hourly("share", 2))

	a.must(a.DestroyDeferred(t.Context(), a.child(hourly("share", 1))))
	a.must(a.Destroy(t.Context(), a.child(hourly("share", 2))))
	a.snapshot(hourly("disk", 4)) // it equals the snapshot of the last round
	a.sync()
	a.wantStreams(0, 2, 0)

	a.schedule("share", 5)
	a.remove("disk")
	a.remove("clone")
	a.must(a.migrate(t.Context(), time.Hour))
	a.wantEqual()
	b.rollBack(hourly("share", 3))
	b.sync()
	b.wantStreams(0, 1, 0)

	b.snapshot(hourly("share", 6)) // it has no data that the promotion would lose
	a.promote()
	a.get(hourly("share", 3))
	a.sync()
	a.wantDiverged()
	b.wantDiverged()
}

func TestStreamsKeepTheirSnapshotsFromExpiring(t *testing.T) {
	a, b := newFakeHosts(t)
	wantPinned := func(hours ...int64) {
		var want []string
		for _, hour := range hours {
			want = append(want, a.child(hourly("share", hour)))
		}
		if got := slices.Compact(slices.Clone(a.pinned)); !slices.Equal(got, want) {
			t.Errorf("pinned are %q, want %q", got, want)
		}
	}
	a.create("share")
	a.schedule("share", 1, 2)
	a.write("share", noise())
	a.snapshot(hourly("share", 3))
	a.schedule("share", 4)
	a.failRound(func(s zfs.SendSpec, r io.Reader) io.Reader {
		wantPinned(1, 2, 3, 4)
		return cutShort(s, r)
	})
	wantPinned(2, 3)
	a.must(errors.Join(a.Destroy(t.Context(), a.child(hourly("share", 1))), a.Destroy(t.Context(), a.child(hourly("share", 4)))))
	a.sync()
	a.wantStreams(0, 1, 1)
	wantPinned()

	a.schedule("share", 5)
	a.write("share", noise())
	a.failRound(cutShort)
	b.promote()
	b.wantData(hourly("share", 5), "5")
}

// omitField puts a relay before the daemon until its next start. The relay hides a field of the requests or the
// answers, like an earlier version that lacks it.
func (h *host) omitField(inRequests bool, name string) {
	source := h.tls
	daemon := peer.Client{Address: h.listener.Load().(string), TLS: source.Client(h.address.String()), Dial: new(net.Dialer).DialContext}
	relay := &peer.Server{Hosts: []netip.Addr{netip.MustParseAddr("127.0.0.1")}, TLS: source.HostServer(), Log: quiet.Logger()}
	for _, m := range []peer.Method[json.RawMessage, json.RawMessage]{"v1/state", "v1/join", "v1/inspect", "v1/describe", "v1/prepare", "v1/stream", "v1/commit"} {
		m.Handle(relay, func(ctx context.Context, c peer.Call[json.RawMessage]) (json.RawMessage, error) {
			if inRequests {
				return m.Call(ctx, daemon, bytes.ReplaceAll(c.Request, []byte(name), []byte("unknown")), c.Data)
			}
			answer, err := m.Call(ctx, daemon, c.Request, c.Data)
			return bytes.ReplaceAll(answer, []byte(name), []byte("unknown")), err
		})
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	h.must(err)
	h.listener.Store(l.Addr().String())
	ended := make(chan error)
	go func() { ended <- relay.Serve(h.t.Context(), l) }()
	h.t.Cleanup(func() { h.must(<-ended) })
}

func TestAHostBeforeVersion060IsRefused(t *testing.T) {
	for _, role := range []string{"sender", "receiver"} {
		a, b := newFakeHosts(t)
		b.omitField(role == "sender", "comparesPasswords")
		a.create("share")
		wantError(t, a.pool.Sync(t.Context()), "the "+role+" is older than version 0.6.0")
		a.wantStreams(0, 0, 0)
	}
}

func TestVersion060GetsItsFlags(t *testing.T) {
	a, _ := newFakeHosts(t)
	source := a.tls
	daemon := peer.Client{Address: a.listener.Load().(string), TLS: source.Client(a.address.String()), Dial: new(net.Dialer).DialContext}
	state, err := peer.Method[map[string]string, map[string]any]("v1/state").Call(t.Context(), daemon, map[string]string{"pool": "tank"}, nil)
	a.must(err)
	for _, flag := range []string{"listsRounds", "keepsScheduled", "comparesPasswords"} {
		if state[flag] != true {
			t.Errorf("%s is %v", flag, state[flag])
		}
	}
}

func TestNoMigrationToAHostThatWouldShutTheNodesOut(t *testing.T) {
	a, b := newFakeHosts(t)
	b.omitField(false, "knowsPublicationIDs")
	a.create("share")
	a.set("share", `tarn:node.node-1={"node":"node-1@192.0.2.2","id":1}`)
	wantError(t, a.migrate(t.Context(), time.Hour), "would shut out the nodes")
}

// interruptBackup leaves everything that a backup and a restore of the volume "disk" create.
func (h *host) interruptBackup() {
	h.snapshot("disk@.backup.1")
	h.Bookmark(h.child("disk@.backup.1"), record.BackupBookmark)
	h.must(h.Clone(h.t.Context(), h.child("disk@.backup.1"), zfs.Spec{Name: h.child(".incoming/.backup.1"), VolumeBytes: 8 << 20, Thin: true}))
	h.must(h.Create(h.t.Context(), h.spec(".incoming/.restore.1")))
}

func (h *host) wantNoBackup() {
	h.t.Helper()
	history, err := h.History(h.t.Context(), h.parent)
	h.must(err)
	if names := fmt.Sprint(manifest.Names(history)); strings.Contains(names, "backup") || strings.Contains(names, "restore") {
		h.t.Errorf("a backup has leftovers among %s", names)
	}
}

func dropsBackups(t *testing.T, a, b *host) {
	a.create("disk")
	a.interruptBackup()
	a.must(a.migrate(t.Context(), time.Hour))
	a.wantNoBackup()
	b.wantNoBackup()

	a.interruptBackup() // a backup can outlast the demotion
	a.write("disk", "needs a rollback")
	b.write("disk", "new")
	b.sync()
	a.wantNoBackup()

	b.interruptBackup()
	a.promote()
	a.write("disk", "newer")
	a.sync()
	a.wantStreams(0, 1, 0)
	b.wantNoBackup()
	b.wantDiverged()
}
