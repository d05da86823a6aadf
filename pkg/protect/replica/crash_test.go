package replica_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

var errPowerLoss = errors.New("the host has lost power")

// losePowerAt switches a host off with its n-th command from now. That command takes effect, but fails. after
// runs after each command.
func (h *host) losePowerAt(n int64, after func()) {
	var count atomic.Int64
	var mu sync.Mutex
	h.fake().SetAround(func(_ string, do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		if h.isOff.Load() {
			return errPowerLoss
		}
		err := do()
		if after(); count.Add(1) == n {
			h.isOff.Store(true)
			return errPowerLoss
		}
		return err
	})
}

// reboot reports whether the host had lost power.
func (h *host) reboot() bool {
	h.stop()
	wasOff := h.isOff.Load()
	h.losePowerAt(0, func() {})
	h.start()
	return wasOff
}

// serves reports whether any version of Tarn would serve the host's parent.
func (h *host) serves() bool {
	return record.ReadDriverMark(h.fake().Peek(h.parent)).Driver == rig.Driver
}

// atEachCommand repeats a test with a power loss at each command of each host, until the test returns false.
func atEachCommand(t *testing.T, test func(t *testing.T, a, b, victim *host, n int64) bool) {
	for side, name := range []string{"first", "second"} {
		n := int64(1)
		for wasHit := true; wasHit; n++ {
			if !t.Run(fmt.Sprint(name, n), func(t *testing.T) {
				a, b := newFakeHosts(t)
				wasHit = test(t, a, b, []*host{a, b}[side], n)
			}) {
				return
			}
		}
		if n < 10 {
			t.Errorf("the %s host has run only %d commands", name, n)
		}
	}
}

func TestMigrationSurvivesAPowerLossAtEachStep(t *testing.T) {
	t.Parallel()
	atEachCommand(t, func(t *testing.T, a, b, victim *host, n int64) bool {
		a.create("share")
		a.set("share", publication)
		var mu sync.Mutex
		acknowledged := "share"
		write := func() {
			mu.Lock()
			defer mu.Unlock()
			if a.serves() && b.serves() {
				t.Error("both hosts serve the pool")
			}
			if a.serves() && !a.isDrained.Load() {
				acknowledged = volume.NewUUID()
				a.write("share", acknowledged)
			}
		}
		victim.losePowerAt(n, write)
		victim.other.losePowerAt(0, write)
		err := a.migrate(t.Context(), time.Hour)
		wasHit := victim.reboot()
		if victim.other.reboot(); !wasHit {
			a.must(err)
		}
		a.must(errors.Join(a.pool.Check(t.Context()), b.pool.Check(t.Context())))
		write()
		a.must(a.migrate(t.Context(), time.Hour))
		if b.wantData("share", acknowledged); a.serves() || !b.serves() || !record.HasPublications(b.get("share")) {
			t.Error("the pool has not moved with its publication")
		}
		return wasHit
	})
}

// The round changes a key and replaces a dataset.
func TestStandbyCanBePromotedAfterAPowerLossAtEachStep(t *testing.T) {
	t.Parallel()
	atEachCommand(t, func(t *testing.T, a, b, victim *host, n int64) bool {
		a.create("secret")
		a.snapshot("secret@s")
		a.clone("secret@s", "clone")
		a.write("secret", "old")
		a.sync()
		a.rollBack("secret@s")
		a.write("secret", "new")
		a.rekey("secret")
		victim.losePowerAt(n, func() {})
		err := a.pool.Sync(t.Context())
		wasHit := victim.reboot()
		if victim.other.reboot(); !wasHit {
			a.must(err)
		}
		b.wantUsable()
		if b.promote(); b.Read(b.child("secret")) != "new" {
			b.wantData("secret", "old")
		}
		b.wantData("secret@s", "secret")
		return wasHit
	})
}

// A volume must not stay on the standby without its snapshots.
func TestRemovalSurvivesAPowerLossAtEachStep(t *testing.T) {
	t.Parallel()
	for n, wasHit := int64(1), true; wasHit; n++ {
		a, b := newFakeHosts(t)
		a.create("disk")
		a.create("share")
		a.sync()
		before := len(b.tree())
		a.remove("share")
		b.losePowerAt(n, func() {})
		err := a.pool.Sync(t.Context())
		if wasHit = b.reboot(); !wasHit {
			a.must(err)
		}
		b.wantUsable()
		if a.sync(); len(b.tree()) != before-1 {
			t.Errorf("a dataset is left after a power loss at command %d", n)
		}
	}
}

// change applies a random change, and ignores those that ZFS would refuse.
func (h *host) change(random *rand.Rand) {
	names := []string{"disk", "share", "clone", "secret"}
	name, other := names[random.IntN(len(names))], names[random.IntN(len(names)-1)]
	snapshot := name + []string{"@a", "@b", "@foreign"}[random.IntN(3)]
	exists := func(name string) bool { return h.fake().Peek(h.child(name)).Name != "" }
	isOrigin := func(name string) bool {
		return slices.ContainsFunc(h.tree(), func(e *manifest.Entry) bool { return e.Origin != nil && e.Origin.Path == name })
	}
	switch kind := random.IntN(10); {
	case !exists(name):
		h.create(name)
	case kind == 0:
		h.trash(name)
	case kind == 1:
		if all := h.tree().Volumes(); len(all) > 0 {
			if e := all[random.IntN(len(all))]; !isOrigin(e.Path) {
				h.remove(e.Path)
			}
		}
	case kind == 2 && name == "secret":
		h.rekey(name)
	case kind < 4:
		h.write(name, fmt.Sprint(random.Int()))
	case !exists(snapshot):
		h.snapshot(snapshot)
	case kind < 8 && !exists(other) && (name == "secret" || h.get(name).EncryptionRoot() == ""):
		h.clone(snapshot, other)
	case kind < 8 && !isOrigin(name):
		h.rollBack(snapshot)
	default:
		hidden := fmt.Sprint(name, "@", record.DeletedPrefix, random.Int())
		h.rename(snapshot, hidden)
		h.must(h.DestroyDeferred(h.t.Context(), h.child(hidden)))
	}
}

// Volumes change before a round, during its streams, and between an interruption and the next round.
func TestRandomHistoriesConverge(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			a, b := newFakeHosts(t)
			a.sync()
			for range 12 {
				for range 8 {
					a.change(random)
				}
				switch random.IntN(6) {
				case 0:
					a.must(a.migrate(t.Context(), time.Hour))
					a.wantEqual()
					a, b = b, a
				case 1:
					a.sync()
				default:
					b.losePowerAt(1+random.Int64N(50), func() {})
					a.alter = func(s zfs.SendSpec, r io.Reader) io.Reader {
						if !s.IsRaw { // a raw stream holds the lock
							a.keyLock.Lock()
							defer a.keyLock.Unlock()
							a.change(random)
						}
						return r
					}
					t.Log(a.pool.Sync(t.Context()))
					a.alter = nil
					b.reboot()
					b.wantUsable()
				}
			}
			a.sync()
			a.sync()
			a.wantStreams(0, 0, 0)
		})
	}
}
