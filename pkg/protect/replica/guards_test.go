package replica_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestIdleRoundsCostTheSameForAnyNumberOfVolumes(t *testing.T) {
	commands := func(volumes int) int64 {
		a, b := newFakeHosts(t)
		for i := range volumes {
			a.create(fmt.Sprint("share-", i))
		}
		a.sync()
		var count atomic.Int64
		a.losePowerAt(0, func() { count.Add(1) })
		b.losePowerAt(0, func() { count.Add(1) })
		a.sync()
		a.wantStreams(0, 0, 0)
		return count.Load()
	}
	if few, many := commands(20), commands(200); few != many {
		t.Errorf("20 volumes need %d commands, but 200 need %d", few, many)
	}
}

func TestMigrationsSendOnlyTheChanges(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share", "disk")
	a.set("share", "mountpoint=/srv/adopted")
	for i := range 3 {
		a.write("disk", fmt.Sprint(i))
		a.must(a.migrate(t.Context(), time.Hour))
		if a.wantEqual(); i > 0 {
			a.wantStreams(0, 1, 0)
		}
		var got []string
		for _, h := range []*host{b, a} {
			parent, _ := h.fake().Peek(h.parent).Own("mountpoint")
			own, _ := h.get("share").Own("mountpoint")
			got = append(got, parent, own)
		}
		if want := []string{"/tank/csi", "/srv/adopted", "none", ""}; !slices.Equal(got, want) {
			t.Errorf("the mount points are %q, want %q", got, want)
		}
		a, b = b, a
	}
}

func TestTheCopyNeedsIsolationOnlyIfTheOriginalDoes(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	for _, want := range []bool{false, true} {
		if want {
			a.must(a.SetAll(t.Context(), a.parent, []zfs.Setting{record.IsolationSetting}))
		}
		a.sync()
		parent, err := b.Get(t.Context(), b.parent)
		if got := record.NeedsIsolation(parent); got != want || err != nil {
			t.Errorf("the copy needs isolation: %t, %v; want %t", got, err, want)
		}
	}
}

func TestMigrationIsCalledOff(t *testing.T) {
	for reason, prepare := range map[string]func(a, b *host, cancel func()){
		"context canceled":         func(a, _ *host, cancel func()) { a.whileDrained = cancel },
		"the KMS is down":          func(a, b *host, _ func()) { a.whileDrained = func() { b.hasNoKMS.Store(true) } },
		"no room for its snapshot": func(a, _ *host, _ func()) { a.whileDrained = func() { a.fake().NoRoom = a.child("share") } },
		"the pool is drained":      func(a, _ *host, _ func()) { a.whileDrained = func() { a.set("secret", publication) } },
		"has changed since its final snapshot": func(a, _ *host, _ func()) {
			a.losePowerAt(0, func() { a.write("share", "written on the storage host") })
		},
		"do not know the target: node-1": func(a, b *host, _ func()) { a.whileDrained = func() { b.nodes = nil } },
		"tank/share (shop/db) is direct": func(a, _ *host, _ func()) { a.objections = []string{"tank/share is direct"} },
		"vault/old is mounted":           func(_, b *host, _ func()) { b.fake().Mounted = map[string]string{"vault/old": "/tank/csi"} },
		"the receiver's master key is":   func(_, b *host, _ func()) { b.masterKey = "another" },
		"cannot send the encrypted":      func(a, _ *host, _ func()) { a.fake().Unsafe = errors.New("too old") },
		"cannot receive an encrypted":    func(_, b *host, _ func()) { b.fake().Unsafe = errors.New("too old") },
		"does not have the active copy": func(a, _ *host, _ func()) { // an import has ended the drain
			a.whileDrained = func() {
				a.write("share", "last")
				a.alter = func(_ zfs.SendSpec, r io.Reader) io.Reader { a.reimports.Add(1); return r }
			}
		},
		"pool feature large_dnode for tank/csi/share": func(a, _ *host, _ func()) { a.set("share", "dnodesize=auto") },
		"pool feature zstd_compress":                  func(a, _ *host, _ func()) { a.set("share", "compression=zstd-3") },
		"outside the target's altroot":                func(_, b *host, _ func()) { b.fake().Properties["altroot"] = "/mnt" },
		"vault/srv is mounted": func(a, b *host, _ func()) {
			a.set("share", "mountpoint=/srv")
			b.fake().Mounted = map[string]string{"vault/srv": "/srv"}
		},
		"only the target still has the volumes share": func(a, _ *host, _ func()) { a.whileDrained = func() { a.lose("share") } },
		"the target has room for":                     func(a, _ *host, _ func()) { a.set("share", "refreservation=2000000000") },
	} {
		t.Run(reason, func(t *testing.T) {
			a, b := newFakeHosts(t)
			a.create("share", "secret")
			a.must(a.SetAll(t.Context(), a.child("share"), append(settings(publication), record.OwnerSettings(volume.Owner{Namespace: "shop", Claim: "db"})...)))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			prepare(a, b, cancel)
			if wantError(t, a.migrate(ctx, time.Hour), reason); !a.serves() || b.serves() {
				t.Error("the pool has moved")
			}
		})
	}
}

func TestFinalRoundEndsAtTheMaximumPause(t *testing.T) {
	const maxPause = 2 * time.Second
	a, b := newFakeHosts(t)
	a.create("share")
	a.whileDrained = func() {
		a.write("share", "last")
		a.onSend = func(ctx context.Context) {
			select {
			case <-ctx.Done():
			case <-time.After(10 * maxPause):
			}
		}
	}
	if wantError(t, a.migrate(t.Context(), maxPause), "exceeded --max-pause"); !a.serves() || b.serves() {
		t.Error("the pool has moved")
	}
	a.wantData("share", "last")
}

func TestRoundsThatDoNotShrinkNeverDrain(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	a.onDrain = func() { t.Error("the pool was drained") }
	wantError(t, a.migrate(t.Context(), time.Nanosecond), "the rounds do not shrink")
}

func TestDryRunOnlyReads(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.snapshot("share@foreign")
	a.must(errors.Join(a.SetAll(t.Context(), a.parent, settings("quota=1000000 sharesmb=off")), b.SetAll(t.Context(), "vault", settings("org:backup=no"))))
	a.fake().Properties["feature@longname"] = "active"
	a.must(a.Create(t.Context(), zfs.Spec{Name: a.child("mine")}))
	for _, h := range []*host{a, b} {
		h.fake().SetAround(func(command string, do func() error) error {
			if !strings.HasPrefix(command, "get ") && !strings.HasPrefix(command, "list ") {
				t.Errorf("the dry run runs %s", command)
			}
			return do()
		})
	}
	s, err := a.pool.Migrate(t.Context(), replica.MigrateRequest{To: " 192.0.2.3", DryRun: true}, func(replica.Progress) {})
	want := replica.Survey{Volumes: 1, DataBytes: 5, LeftBehind: []string{"the dataset tank/csi/mine, which is not a volume", "the snapshots of other tools (1)", "the property quota of tank/csi"}}
	want.Differences = []string{"the target lacks the pool feature longname, and would refuse a volume that has used it", "volumes can inherit org:backup=no on the target"}
	if err != nil || !reflect.DeepEqual(s, want) {
		t.Errorf("got %+v, %v, want %+v", s, err, want)
	}
}

func TestOnlyTheActiveCopyOverwritesAStandby(t *testing.T) {
	// replace gives a host a new, empty parent.
	replace := func(h *host, properties map[string]string) {
		h.parent += "-new"
		h.must(h.Create(h.t.Context(), zfs.Spec{Name: h.parent, Properties: settings("tarn:role=" + cmp.Or(properties["role"], "{}"))}))
		h.start()
	}
	for reason, prepare := range map[string]func(a, b *host){
		"has another pool":  func(a, _ *host) { replace(a, nil) },
		"a restored backup": func(a, _ *host) { replace(a, a.fake().Peek(a.parent).LocalPrefix("tarn:")) },
		"may be newer": func(a, _ *host) { // the host starts from an image of its disks
			role, _ := a.fake().Peek(a.parent).Own(volume.PropRole)
			a.must(a.SetAll(a.t.Context(), a.parent, settings("tarn:role="+strings.Replace(role, `"revision":3`, `"revision":0`, 1))))
		},
		"is not empty": func(_, b *host) { replace(b, nil); b.create("share") },
		"both hosts have an active copy": func(_, b *host) {
			b.must(b.storage.SetAll(b.t.Context(), b.parent, []zfs.Setting{record.DriverSetting(rig.Driver)}))
		},
		"does not have the active copy": func(a, b *host) {
			a.isOff.Store(true)
			b.must(b.pool.Promote(b.t.Context()))
			a.isOff.Store(false)
		},
		"a later generation": func(a, b *host) { // the promotion comes between the first calls and the manifest
			a.fake().SetAround(func(command string, do func() error) error {
				if command == "program snapshot" {
					a.isOff.Store(true)
					b.must(b.pool.Promote(b.t.Context()))
					a.isOff.Store(false)
				}
				return do()
			})
		},
		"as joined":         func(a, _ *host) { a.certRole = certs.Node; a.start() },
		"belongs to a node": func(_, b *host) { b.certRole = certs.Node; b.start() },
		"UUID is damaged":   func(a, _ *host) { a.set("share", "tarn:uuid=damaged") },
	} {
		t.Run(reason, func(t *testing.T) {
			a, b := newFakeHosts(t)
			a.create("share")
			a.sync()
			a.write("share", "must not arrive")
			prepare(a, b)
			wantError(t, a.pool.Sync(t.Context()), reason)
			b.wantData("share", "share")
		})
	}
}

func TestStandbyKeepsTheSnapshotsOfOtherTools(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	b.snapshot("share@foreign")
	a.remove("share")
	a.sync()
	b.wantDiverged("share")
}

func TestVolumeThatAListingMissesIsNotDeleted(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	a.fake().SetAround(func(command string, do func() error) error {
		if command == "program snapshot" {
			a.must(a.Rename(t.Context(), a.child("share"), "tank/elsewhere"))
		}
		return do()
	})
	wantError(t, a.pool.Sync(t.Context()), "at the start of the round")
	b.wantData("share", "share")
}

func TestPromotionNeedsASilentHost(t *testing.T) {
	a, b := newFakeHosts(t)
	wantError(t, b.pool.Promote(t.Context()), "has no standby")
	a.create("share")
	a.snapshot("share@s")
	a.sync()
	wantError(t, b.pool.Promote(t.Context()), "still serves")
	a.stop()
	wantError(t, b.pool.Promote(t.Context()), "is running")
	a.isOff.Store(true)
	c, err := b.pool.PlanPromotion(t.Context())
	if err != nil || b.serves() || c.Synced.IsZero() || len(c.Volumes) != 1 || !slices.Equal(c.Snapshots, []string{"tank/share@s"}) {
		t.Fatalf("got %+v, %v", c, err)
	}
	b.promote()
	if a.promote(); a.pool.Status().Generation != 2 {
		t.Errorf("the second promotion gives %+v", a.pool.Status())
	}
}

func TestFailingRoundsDoNotFillThePool(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	synced := a.pool.Status().Synced
	for range 5 {
		a.write("share", noise())
		a.failRound(cutShort)
	}
	b.isOff.Store(true)
	wantError(t, a.pool.Sync(t.Context()), "does not answer")
	a.must(a.pool.Measure(t.Context()))
	if s := a.pool.Status(); !s.Synced.Equal(synced) || !b.pool.Status().Synced.Equal(synced) || s.HeldBytes == 0 || len(status.ReplicaWarnings(s, time.Now().Add(time.Hour))) != 2 {
		t.Errorf("the status is %+v", s)
	}
	// The base, the interrupted stream and the last round each have a snapshot.
	if count, err := a.pool.Forget(t.Context()); err != nil || count != 3 {
		t.Errorf("%d snapshots were kept: %v", count, err)
	}
	b.start()
	a.sync()
}

func TestBandwidthIsLimited(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.bytesPerSecond = 512 << 10 // the limiter allows a burst of 512 KiB, so 1 MiB takes a second
	a.start()
	a.create("share")
	a.write("share", noise())
	began := time.Now()
	if a.sync(); time.Since(began) < 700*time.Millisecond {
		t.Errorf("1 MiB took only %s", time.Since(began))
	}
}

func TestRunAsksTheOtherHostFirstAndThenKeepsItCurrent(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	a.isOff.Store(true)
	b.must(b.pool.Promote(t.Context()))
	a.start()
	var daemons sync.WaitGroup
	t.Cleanup(daemons.Wait)
	served := make(chan bool)
	daemons.Go(func() { a.service.Run(t.Context(), func() { served <- a.serves() }) })
	if <-served {
		t.Error("the old host would serve the pool")
	}
	daemons.Go(func() { b.service.Run(t.Context(), func() {}) })
	for _, data := range []string{"first", "second"} {
		b.write("share", data)
		poll.Until(t, "the data", func() bool { return a.Read(a.child("share")) == data })
	}
}

func TestHurryStartsARoundBeforeItsTime(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.configure = func(c *replica.Config) { c.Pools[0].Interval = time.Hour }
	a.start()
	var daemon sync.WaitGroup
	t.Cleanup(daemon.Wait)
	daemon.Go(func() { a.service.Run(t.Context(), func() {}) })
	poll.Until(t, "the first round", func() bool { return !a.pool.Status().Synced.IsZero() })
	a.write("share", "replaced")
	if got := []string{a.service.Hurry("tank"), a.service.Hurry("other"), b.service.Hurry("tank")}; !slices.Equal(got, []string{b.address.Addr().String(), "", ""}) {
		t.Errorf("the standbys are %q", got)
	}
	poll.Until(t, "the data", func() bool { return b.Read(b.child("share")) == "replaced" })
}

func TestFirstCopyContinuesAfterItsNewestSnapshotIsDeleted(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	a.snapshot("share@kept")
	a.write("share", "later")
	a.snapshot("share@deleted")
	a.write("share", noise())
	a.failRound(cutShort)
	a.must(a.Destroy(t.Context(), a.child("share@deleted")))
	a.sync()
	a.wantStreams(0, 1, 0)
}

func TestPromotionNoticesAHostBehindAFirewall(t *testing.T) {
	var err error
	// A call must arrive during the silence, so a slow machine needs a longer one.
	for silence := time.Second; err == nil && silence < poll.DefaultLimit; silence *= 4 {
		a, b := newFakeHosts(t)
		b.silence = silence
		a.sync()
		a.isFiltered.Store(true)
		began := time.Now()
		b.start() // forgets the calls so far
		result := make(chan error, 1)
		go func() { result <- b.pool.Promote(t.Context()) }()
		poll.Until(t, "the end of the promotion", func() bool {
			if err := a.pool.Check(t.Context()); err != nil {
				t.Log(err)
			}
			return len(result) > 0
		})
		if err = <-result; time.Since(began) < silence {
			t.Fatalf("the promotion has not waited: %v", err)
		}
	}
	wantError(t, err, "still calls")
}

func TestFullPoolStaysDemoted(t *testing.T) {
	a, b := newFakeHosts(t)
	a.sync()
	a.isFiltered.Store(true)
	b.must(b.pool.Promote(t.Context()))
	a.fake().SetAround(func(command string, do func() error) error {
		if strings.HasPrefix(command, "set ") {
			return zfs.ErrNoSpace
		}
		return do()
	})
	for range 2 {
		if wantError(t, a.pool.Check(t.Context()), "out of space"); !a.isWithdrawn.Load() {
			t.Fatal("the old host serves the pool")
		}
		b.isOff.Store(true)
	}
}

func TestDeletedVolumeStaysUntilItsSuccessorHasArrived(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("old")
	a.sync()
	a.create("new")
	a.write("new", noise())
	a.remove("old")
	a.failRound(cutShort)
	b.wantData("old", "old")
	a.sync()
}

func TestWayBackKeepsTheSnapshotOfAnIdleVolume(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	a.snapshot("share@late")
	b.promote()
	b.write("share", "new")
	b.sync()
	a.wantDiverged("share")
}

func TestLateHandoverDoesNotActivateAHalfPromotedCopy(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.losePowerAt(0, func() { b.isFiltered.Store(!a.serves()) })
	wantError(t, a.migrate(t.Context(), time.Hour), "this copy is demoted")
	a.reboot()
	b.isFiltered.Store(false)
	wantError(t, b.pool.Promote(t.Context()), "is handing pool tank over")

	a.isFiltered.Store(true)
	b.losePowerAt(0, func() {
		_, isRenewed := b.fake().Peek(b.child("share")).Own(volume.PropGeneration)
		b.isOff.Store(isRenewed)
	})
	wantError(t, b.pool.Promote(t.Context()), "lost power")
	b.reboot()
	wantError(t, a.migrate(t.Context(), time.Hour), "does not have the final round")
	b.must(b.pool.Promote(t.Context()))
}

func TestInheritedEncryptionNeverArrivesInPlain(t *testing.T) {
	a, b := newFakeHosts(t)
	a.must(a.ChangeKey(t.Context(), a.parent, zfs.NewKey()))
	a.create("share")
	wantError(t, a.pool.Sync(t.Context()), "vault/copy is not encrypted")
	b.wantData("share", "")
}

func TestUnfinishedRekeyIsNotSent(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("secret")
	key, err := record.ReadKey(a.get("secret"))
	key.Pending = new(recordOf(zfs.NewKey()).Current)
	a.must(errors.Join(err, a.WriteRecord(t.Context(), a.get("secret"), key)))
	wantError(t, a.pool.Sync(t.Context()), "its rekey is unfinished")
	b.wantData("secret", "")
}
