package replica_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/test/poll"
)

const (
	minHeldBytes = 1 << 20
	fullWayBack  = "the way back to this host is a full copy"
)

var (
	low      = room.Pressure{IsLow: true, FreeBytes: 1 << 30}
	early    = room.Pressure{IsLow: true, EarlyBytes: 1 << 40}
	critical = room.Pressure{IsLow: true, WantedBytes: 1 << 40}
)

func (h *host) Pressure(context.Context) (room.Pressure, error) {
	if p := h.pressure.Load(); p != nil {
		return *p, nil
	}
	return room.Pressure{}, nil
}

func (h *host) checkSpace(p room.Pressure) error {
	h.pressure.Store(&p)
	defer h.pressure.Store(nil)
	return h.pool.CheckSpace(h.t.Context())
}

// loseStandby restarts the daemon, and lets it fail to reach the other host.
func (h *host) loseStandby() {
	h.start()
	h.other.isOff.Store(true)
	h.must(h.pool.Check(h.t.Context()))
	if h.pool.Sync(h.t.Context()) == nil {
		h.t.Fatal("a round has reached a host that is off")
	}
}

// roundSnapshots returns the volumes whose snapshots of rounds hold at least some bytes.
func (h *host) roundSnapshots(bytes int64) (names []string) {
	for _, e := range h.tree() {
		if len((manifest.Tree{e}).RoundSnapshots("")) > 0 && e.RoundBytes() >= bytes {
			names = append(names, e.Path)
		}
	}
	slices.Sort(names)
	return names
}

func (h *host) wantRoundSnapshots(want ...string) {
	h.t.Helper()
	if got := h.roundSnapshots(0); !slices.Equal(got, want) {
		h.t.Fatalf("%q have snapshots of rounds, want %q", got, want)
	}
}

// outgrow runs a round, and then overwrites the volumes. It returns their new data.
func (h *host) outgrow(names ...string) string {
	for _, name := range names {
		h.write(name, noise()+noise())
	}
	h.sync()
	data := noise() + noise()
	for _, name := range names {
		h.write(name, data)
	}
	return data
}

func shedsAndContinues(t *testing.T, a, b *host) {
	a.create("disk", "share", "held", "idle")
	a.snapshot("share@s")
	a.clone("share@s", "clone")
	shed := []string{"clone", "disk", "share"}
	if a.CheckEncryptedStreams() == nil {
		a.create("secret")
		a.snapshot("secret@s")
		a.clone("secret@s", "clone-of-secret")
		shed = append(shed, "secret", "clone-of-secret")
	}
	data := a.outgrow(append(shed, "held")...)
	a.Hold(a.tree().Find("held").Snapshots[0].Name)
	a.snapshot("disk@foreign")
	a.snapshot("share@later")
	a.loseStandby()
	a.must(a.checkSpace(critical))
	a.wantRoundSnapshots("idle")
	a.wantData("share@s", "share")
	a.get("disk@foreign")
	if len(a.tree().Find("held").Snapshots) != 1 {
		t.Error("the snapshot with a hold is gone")
	}
	a.start()
	a.wantConcern(fullWayBack, "tarn pool sync tank")

	if b.start(); len(shed) > 3 {
		a.rekey("secret")
	}
	a.failRound(cutShort)
	a.sync()
	if slices.ContainsFunc(a.sent, func(s zfs.SendSpec) bool { return s.From == "" && s.Token == "" }) {
		t.Errorf("a volume was sent in full: %+v", a.sent)
	}
	a.wantConcern()
	b.wantUsable()
	b.promote()
	for _, name := range shed {
		b.wantData(name, data)
	}
	b.sync()
	b.wantStreams(0, 0, 0)
}

func promotesAfterShedding(_ *testing.T, a, b *host) {
	a.create("disk")
	a.write("disk", noise()+noise())
	a.sync()
	old, lost := a.Read(a.child("disk")), noise()+noise()
	a.write("disk", lost)
	a.set("disk", "test:synced=yes") // ZFS counts a zvol's writes only when their transaction group ends
	a.loseStandby()
	a.must(a.checkSpace(critical))
	b.start()
	b.promote()
	b.wantData("disk", old)
	a.wantConcern()
	b.must(b.migrate(b.t.Context(), time.Hour))
	b.wantStreams(1, 0, 0)
	a.wantData("disk", old)
	a.wantDiverged(lost)
}

// The standby has the start of a stream whose snapshot has since become a bookmark.
func shedsAnInterruptedRound(_ *testing.T, a, b *host) {
	a.create("share")
	a.outgrow("share")
	a.failRound(cutShort)
	a.write("share", "last")
	a.must(a.checkSpace(critical))
	a.wantRoundSnapshots()
	a.sync()
	a.wantStreams(0, 1, 0)
	b.wantData("share", "last")
}

var sheddingScenarios = map[string]func(t *testing.T, a, b *host){
	"next round": shedsAndContinues, "promotion": promotesAfterShedding, "interrupted round": shedsAnInterruptedRound,
}

func TestShedding(t *testing.T) {
	for name, play := range sheddingScenarios {
		t.Run(name, func(t *testing.T) {
			a, b := newFakeHosts(t)
			play(t, a, b)
		})
	}
}

func TestOnlyUsefulSnapshotsAreShed(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		pressure       room.Pressure
		isDown, noThin bool
		kept           []string
	}{
		"above the floor":             {low, true, false, []string{"large", "small", "thick"}},
		"early without a standby":     {early, true, false, []string{"thick"}},
		"early with a standby":        {early, false, false, []string{"large", "small", "thick"}},
		"less than the free space":    {room.Pressure{IsLow: true, FreeBytes: 11 * mib, WantedBytes: mib}, true, false, []string{"large", "small", "thick"}},
		"the largest suffices":        {room.Pressure{IsLow: true, WantedBytes: 3 * mib}, true, false, []string{"small", "thick"}},
		"thin volumes suffice":        {room.Pressure{IsLow: true, WantedBytes: 11 * mib / 2}, false, false, []string{"thick"}},
		"a round is expected":         {critical, false, false, nil},
		"no round is expected":        {critical, true, false, nil},
		"each volume has its reserve": {critical, true, true, []string{"large", "small", "thick"}},
	} {
		t.Run(name, func(t *testing.T) {
			a, _ := newFakeHosts(t)
			for name, count := range map[string]int{"large": 5, "small": 1, "thick": 2} {
				a.create(name)
				if a.write(name, strings.Repeat(noise(), count)); name == "thick" || c.noThin {
					a.set(name, fmt.Sprint("refreservation=", 8*mib))
				}
			}
			if a.sync(); c.isDown {
				a.loseStandby()
			}
			a.must(a.checkSpace(c.pressure))
			a.wantRoundSnapshots(c.kept...)
		})
	}
}

func TestBookmarksPrecedeAFullPool(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.outgrow("share")
	a.loseStandby()
	a.must(a.checkSpace(low))
	a.wantConcern()
	a.fake().IsFull = true
	a.must(a.checkSpace(critical))
	a.wantRoundSnapshots()
	b.start()
	a.sync()
	a.wantStreams(0, 1, 0)
}

func TestEarlyPressureEndsThePauseBetweenListings(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	a.outgrow("share")
	a.loseStandby()
	a.must(a.checkSpace(room.Pressure{IsLow: true}))
	a.wantRoundSnapshots("share")
	a.must(a.checkSpace(early))
	a.wantRoundSnapshots()
}

func TestFullPoolGivesUpOneBookmarkForTheOthers(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("disk", "share")
	a.outgrow("disk", "share")
	a.fake().IsFull = true
	a.must(a.checkSpace(critical))
	a.fake().IsFull = false
	a.must(a.checkSpace(critical))
	a.wantRoundSnapshots()
	a.sync()
	a.wantStreams(1, 1, 0)
}

func TestIdleVolumeGetsASnapshotAgain(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	a.write("share", noise())
	a.snapshot("share@s")
	a.sync()
	a.must(a.checkSpace(critical))
	a.wantRoundSnapshots()
	a.sync()
	a.wantStreams(0, 1, 0)
	a.wantRoundSnapshots("share")
}

func TestSheddingInterruptsARound(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	a.outgrow("share")
	var check sync.WaitGroup
	var failure error
	a.onSend = func(ctx context.Context) {
		check.Go(func() { failure = a.checkSpace(critical) })
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
	}
	wantError(t, a.pool.Sync(t.Context()), "needs the space of its snapshots")
	check.Wait()
	a.must(failure)
	a.wantRoundSnapshots()
	a.onSend = nil
	a.sync()
	a.wantStreams(0, 1, 0)
}

func TestNearlyFullPoolLetsTheSnapshotsOfAFailedRoundExpire(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	a.outgrow("share")
	a.snapshot(hourly("share", 1))
	a.onSend = func(context.Context) {
		if err := a.checkSpace(low); err != nil || len(a.pinned) == 0 {
			t.Errorf("a running round has lost its pins: %v", err)
		}
	}
	a.failRound(cutShort)
	if a.must(a.checkSpace(room.Pressure{})); len(a.pinned) == 0 {
		t.Error("a pool with its headroom has released the pins")
	}
	if a.must(a.checkSpace(low)); len(a.pinned) > 0 {
		t.Errorf("%q never expire", a.pinned)
	}
}

func TestPoolWithoutAStandbyCanStillMigrateFromItsBookmarks(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	a.outgrow("share")
	a.configure = func(c *replica.Config) { c.Pools[0].Standby = netip.AddrPort{} }
	a.start()
	a.must(errors.Join(a.pool.Check(t.Context()), a.checkSpace(critical)))
	a.wantConcern("migrate the pool, or run `tarn pool forget tank` if it stays here")
	a.must(a.migrate(t.Context(), time.Hour))
	a.wantStreams(0, 1, 0)
	a.wantConcern()
}

func TestMigrationAndStandbyKeepTheirSnapshots(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.outgrow("share")
	a.whileDrained = func() {
		a.pressure.Store(&critical)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		a.must(errors.Join(a.pool.CheckSpace(ctx), b.checkSpace(critical)))
		a.wantRoundSnapshots("share")
		b.wantRoundSnapshots("share")
	}
	a.must(a.migrate(t.Context(), time.Hour))
	a.must(a.checkSpace(critical))
	a.wantRoundSnapshots("share")
}

func TestSheddingSurvivesAPowerLossAtEachStep(t *testing.T) {
	t.Parallel()
	for n, wasHit := int64(1), true; wasHit; n++ {
		a, b := newFakeHosts(t)
		a.create("secret")
		data := a.outgrow("secret")
		a.losePowerAt(n, func() {})
		a.pressure.Store(&critical)
		err := a.pool.CheckSpace(t.Context())
		if !a.isOff.Load() {
			err = errors.Join(err, a.pool.Sync(t.Context()))
		}
		if wasHit = a.reboot(); !wasHit {
			a.must(err)
		}
		if len(a.roundSnapshots(0)) == 0 {
			a.wantConcern(fullWayBack)
		}
		if a.sync(); slices.ContainsFunc(a.sent, func(s zfs.SendSpec) bool { return s.From == "" && s.Token == "" }) {
			t.Errorf("a power loss at command %d causes a full stream", n)
		}
		b.wantData("secret", data)
	}
}

func TestForgetEndsTheReportOfShedSnapshots(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	a.outgrow("share")
	a.must(a.checkSpace(critical))
	_, err := a.pool.Forget(t.Context())
	a.must(err)
	a.wantConcern()
	a.describe()
}

func TestDaemonWatchesTheSpace(t *testing.T) {
	t.Parallel()
	a, b := newFakeHosts(t)
	a.create("share")
	a.outgrow("share")
	b.isOff.Store(true)
	a.configure = func(c *replica.Config) { c.Pools[0].Interval = time.Hour }
	a.start()
	a.pressure.Store(&critical)
	ctx, cancel := context.WithCancel(t.Context())
	var daemon sync.WaitGroup
	defer daemon.Wait()
	defer cancel()
	daemon.Go(func() { a.service.Run(ctx, func() {}) })
	poll.Until(t, "the end of the snapshot", func() bool { return len(a.roundSnapshots(0)) == 0 })
}

func TestStandbyReservesOnlyWhatItsHostCanSpare(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("thick", "thin")
	a.set("thick", "refreservation=8388608 atime=on")
	b.spare(8388608 - 1)
	wantError(t, a.pool.Sync(t.Context()), "thick (cannot reserve its space: the receiving host lacks room")
	b.wantValues(b.child("thick"), "refreservation= atime=on")
	b.wantData("thick", "thick")
	b.admit = nil
	a.sync()

	a.set("thick", "refreservation=9437184")
	b.spare(1048576 - 1)
	wantError(t, a.pool.Sync(t.Context()), "cannot reserve its space")
	b.wantValues(b.child("thick"), "refreservation=8388608")
	b.promote()
	b.wantValues(b.child("thick"), "refreservation=9437184")
}
