//go:build guest

package iscsi

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/iscsi/redirect"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	testpoll "github.com/tarn-csi/tarn/test/poll"
)

var mutual = chap.Credentials{User: "worker-1", Password: "sentinel-password", MutualUser: "tarn", MutualPassword: "sentinel-mutual"}

// movingVolume is a mounted volume that follows its pool, with a writer that syncs each record.
type movingVolume struct {
	lio
	follower   *Follower
	stopDaemon func()
	device     attach.Device
	acked      atomic.Int64
	failed     atomic.Bool
}

// newMovingVolume starts the writer. At the end of the test, it verifies every record.
func newMovingVolume(t *testing.T) *movingVolume {
	v := &movingVolume{lio: export(t, size, portal4).allow(guestInitiator, &mutual)}
	v.startDaemon(860)
	t.Cleanup(func() { v.stopDaemon() })
	v.announce(portal4)
	target := v.target(portal4)
	target.Pool = "tank"
	var err error
	if v.device, err = v.follower.Attach(guestContext(t), target, &mutual); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	realhost.Sh(t, "mkfs.ext4", "-q", v.device.Path)
	realhost.Sh(t, "mount", v.device.Path, dir)
	var writer sync.WaitGroup
	var want string
	writer.Go(func() { want = v.writeRecords(t.Context(), dir+"/log") })
	t.Cleanup(func() {
		if t.Failed() {
			// The logout releases a writer that waits for the target.
			t.Log(realhost.Sh(t, "dmesg", "--level", "err,warn"), v.follower.logout(context.Background(), v.session()))
		}
		writer.Wait()
		realhost.Sh(t, "umount", dir)
		realhost.Sh(t, "mount", v.device.Path, dir)
		if got, err := os.ReadFile(dir + "/log"); err != nil || string(got) != want {
			t.Errorf("the disk has %d of %d acknowledged bytes: %v", len(got), len(want), err)
		}
		realhost.Sh(t, "umount", dir)
		if err := v.follower.Detach(context.Background(), target); err != nil {
			t.Error(err)
		}
		v.nothingLeft("detach")
	})
	v.awaitWrites("the attach")
	return v
}

func (v *movingVolume) writeRecords(ctx context.Context, path string) string {
	var written strings.Builder
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o600)
	for err == nil && ctx.Err() == nil {
		if _, err = fmt.Fprintln(io.MultiWriter(f, &written), v.acked.Load()); err == nil {
			v.acked.Add(1)
		}
	}
	if err != nil {
		v.t.Errorf("the writer failed: %v", err)
		v.failed.Store(true)
	}
	_ = f.Close()
	return written.String()
}

func (v *movingVolume) startDaemon(port uint16) {
	v.follower = NewFollower(guestAttacher(io.Discard), redirect.New("test", port, quiet()), time.Hour)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = v.follower.Run(ctx, quiet()) })
	v.stopDaemon = func() { cancel(); running.Wait() }
}

func (v *movingVolume) announce(portals ...string) {
	var list []netip.AddrPort
	for _, p := range portals {
		list = append(list, netip.MustParseAddrPort(p))
	}
	if err := v.follower.Follow("tank", list); err != nil {
		v.t.Fatal(err)
	}
}

func (v *movingVolume) session() session {
	sessions, err := v.follower.sessions(v.iqn)
	if err != nil || len(sessions) != 1 {
		v.t.Fatalf("sessions: %+v, %v", sessions, err)
	}
	return sessions[0]
}

func (v *movingVolume) awaitWrites(after string) {
	v.t.Helper()
	begin, before := time.Now(), v.acked.Load()
	testpoll.Until(v.t, "a write after "+after, func() bool { return v.acked.Load() > before+2 || v.failed.Load() })
	v.t.Logf("writes continue %s after %s", time.Since(begin).Round(time.Millisecond), after)
}

// stayDown lets an outage last for the given time. The session must survive the outage.
func (v *movingVolume) stayDown(outage time.Duration) {
	v.t.Helper()
	testpoll.Until(v.t, "the loss of the session", func() bool { return v.session().state != loggedIn })
	retry.Sleep(v.t.Context(), outage)
	if state := v.session().state; state != "FAILED" {
		v.t.Errorf("the session is %s, so the kernel does not queue its I/O", state)
	}
}

// serveAt recreates the target, as the pool's next host does.
func (v *movingVolume) serveAt(portal string) {
	v.build(portal)
	v.allow(guestInitiator, &mutual)
	v.write(v.tpgt()+"/enable", "1")
}

func TestGuestSessionFollows(t *testing.T) {
	v := newMovingVolume(t)

	// The pool moves to an IPv6 host whose first address does not answer.
	v.announce()
	v.down()
	v.stayDown(0)
	v.serveAt("[::1]:3261")
	v.announce(portal4, "[::1]:3261")
	v.awaitWrites("a planned move")

	v.stopDaemon()
	v.awaitWrites("the end of the daemon")
	v.down()
	v.stayDown(3 * time.Second)
	v.serveAt("127.0.0.2:3262")
	v.startDaemon(861)
	v.announce("127.0.0.2:3262")
	v.awaitWrites("a move during a restart that changes the port")
}
