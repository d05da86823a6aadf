package replica_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// killable runs a change, unless changesLeft has run out. The last change takes effect, but fails.
func (h *host) killable(do func() error) error {
	if h.changesLeft.Load() != 0 && h.isOff.Load() {
		return errPowerLoss
	}
	err := do()
	if h.changesLeft.Load() > 0 && h.changesLeft.Add(-1) <= 1 {
		h.changesLeft.Store(-1)
		h.isOff.Store(true)
		return errPowerLoss
	}
	return err
}

func (h *host) SetAll(ctx context.Context, name string, list []zfs.Setting) error {
	setsMark := slices.ContainsFunc(list, func(s zfs.Setting) bool { return s.Name == volume.PropDriver })
	if setsMark && ctx.Value(markLockKey{}) == nil {
		h.t.Errorf("the mark of %s is set outside WithMarkLock", name)
	}
	return h.killable(func() error { return h.storage.SetAll(ctx, name, list) })
}

func (h *host) Rename(ctx context.Context, from, to string) error {
	return h.killable(func() error { return h.storage.Rename(ctx, from, to) })
}

func (h *host) Promote(ctx context.Context, clone string) error {
	return h.killable(func() error { return h.storage.Promote(ctx, clone) })
}

func (h *host) Receive(ctx context.Context, s zfs.ReceiveSpec, stream io.Reader) error {
	return h.killable(func() error { return h.storage.Receive(ctx, s, stream) })
}

func (h *host) DestroyEach(ctx context.Context, names []string) (failures map[string]error, err error) {
	err = h.killable(func() (err error) {
		failures, err = h.storage.DestroyEach(ctx, names)
		return err
	})
	return failures, err
}

// expectation describes one volume after a promotion.
type expectation struct {
	// states has the data at the last complete round, and all later data.
	states []string
	// snapshot is the data of the volume's snapshot, or "".
	snapshot string
	uuid     string
	// isCopied is true from a complete round until a deletion.
	isCopied, isLost bool
}

func (x *expectation) data() string { return x.states[len(x.states)-1] }

// history mixes rounds with the actions of pods, administrators and snapshot tools.
type history struct {
	a, b   *host
	random *rand.Rand
	// fill takes the free space of a host.
	fill func(*host) (undo func())
	live map[string]*expectation
	all  []*expectation
	// foreign has the GUIDs of the snapshots that a tool has taken on the standby.
	foreign []string
}

func playHistory(a, b *host, seed uint64, rounds int, fill func(*host) func()) {
	h := history{a: a, b: b, random: rand.New(rand.NewPCG(seed, 1)), fill: fill, live: map[string]*expectation{}}
	names := []string{"disk", "share", "secret"}
	if a.CheckEncryptedStreams() != nil {
		names = names[:2]
	}
	for _, name := range names {
		h.act(name)
	}
	a.must(h.round())
	for range rounds {
		for range 4 {
			h.act(names[h.random.IntN(len(names))])
		}
		if h.random.IntN(3) == 0 {
			h.shed()
		}
		h.disturbedRound()
	}
	if h.random.IntN(2) == 0 {
		defer fill(b)()
	}
	b.promote()
	h.check()
}

func (h *history) add(name, data string) {
	h.live[name] = &expectation{states: []string{data}, uuid: record.UUIDOf(h.a.get(name))}
	h.all = append(h.all, h.live[name])
}

func (h *history) act(name string) {
	a, x, kind, unique := h.a, h.live[name], h.random.IntN(14), fmt.Sprint(h.random.Uint32())
	a.t.Logf("action %d on %s", kind, name)
	switch {
	case x == nil:
		a.create(name)
		h.add(name, name)
	case kind == 0:
		a.set(name, "tarn:deleted={}")
		a.trash(name)
		delete(h.live, name)
	case kind == 1 && !h.isOrigin(name):
		a.remove(name)
		x.isCopied, x.isLost, h.live[name] = false, true, nil
	case kind == 2 && !h.isOrigin(name):
		a.lose(name)
		x.isLost, h.live[name] = true, nil
	case kind == 3:
		a.snapshot(name + "@foreign-" + unique)
	case kind == 4 || kind == 5:
		h.snapshotStandby(name, "@foreign-"+unique, kind == 5)
	case kind == 6 && name == "secret":
		a.rekey(name)
	case kind < 10:
		x.states = append(x.states, unique+noise()[:h.random.IntN(2)<<20])
		a.write(name, x.data())
	case x.snapshot == "":
		a.snapshot(name + "@s")
		x.snapshot = x.data()
	case kind == 10:
		a.clone(name+"@s", name+unique)
		h.add(name+unique, x.snapshot)
	default:
		a.rollBack(name + "@s")
		x.states = append(x.states, x.snapshot)
	}
}

func (h *history) isOrigin(name string) bool {
	return slices.ContainsFunc(h.a.tree(), func(e *manifest.Entry) bool { return e.Origin != nil && e.Origin.Path == name })
}

func (h *history) snapshotStandby(name, snapshot string, hold bool) {
	if h.b.tree().Find(name) == nil {
		return
	}
	if h.b.snapshot(name + snapshot); name == "secret" {
		return // the snapshot can block a raw stream
	}
	if h.foreign = append(h.foreign, manifest.GUID(h.b.get(name+snapshot))); hold {
		h.b.Hold(h.b.child(name + snapshot))
	}
}

func (h *history) round() error {
	err := h.a.pool.Sync(h.a.t.Context())
	h.a.t.Log("round: ", err)
	for _, x := range h.all {
		if err == nil && !x.isLost {
			x.states, x.isCopied = []string{x.data()}, true
		}
	}
	return err
}

// shed lets the active pool fill up while its standby is down.
func (h *history) shed() {
	h.a.t.Log("a full pool")
	h.a.loseStandby()
	defer h.b.start()
	h.a.must(h.a.checkSpace(critical))
	if names := h.a.roundSnapshots(minHeldBytes); len(names) > 0 {
		h.a.t.Errorf("the full pool keeps %q", names)
	}
}

func (h *history) disturbedRound() {
	victim, kind := []*host{h.a, h.b, h.b}[h.random.IntN(3)], h.random.IntN(6)
	h.a.t.Logf("disturbance %d of %s", kind, victim.parent)
	switch kind {
	case 0, 1:
		victim.changesLeft.Store(2 + h.random.Int64N(10))
		defer victim.changesLeft.Store(0)
		defer victim.start()
	case 2:
		h.a.alter = cutShort
		defer func() { h.a.alter = nil }()
	case 3:
		defer h.fill(victim)()
	default:
		// A tool's snapshot can spoil one resumed stream, and a restart ends the wait of failing volumes.
		if h.a.start(); h.round() != nil {
			h.a.must(h.round())
		}
		return
	}
	h.round()
}

func (h *history) check() {
	t, tree := h.b.t, h.b.tree()
	for _, x := range h.all {
		isFound := false
		for _, e := range tree {
			if e.UUID() != x.uuid || !e.IsVolume() && !(x.isLost && strings.HasPrefix(e.Path, record.DivergedPrefix)) {
				continue
			}
			isCurrent := slices.Contains(x.states, h.b.Read(e.Name))
			if isFound = isFound || isCurrent; e.IsVolume() && !isCurrent {
				t.Errorf("%s has data from before its last round, or that it never had", e.Name)
			}
			if strings.HasPrefix(e.Path, record.TombstoneDir) && record.ReadTrashMark(e.Dataset) == nil {
				t.Errorf("the controller would destroy %s", e.Name)
			}
		}
		if x.isCopied && !isFound {
			t.Errorf("the volume %s is gone", x.uuid)
		}
	}
	for _, guid := range h.foreign {
		if !slices.ContainsFunc(tree, func(e *manifest.Entry) bool { return e.Index(guid) >= 0 }) {
			t.Errorf("the snapshot %s of another tool is gone", guid)
		}
	}
}

func TestHistoriesEndWithAPromotion(t *testing.T) {
	t.Parallel()
	fill := func(h *host) func() {
		h.fake().SetAround(func(command string, do func() error) error {
			if strings.HasPrefix(command, "receive") || command == "program snapshot" {
				return zfs.ErrNoSpace
			}
			return do()
		})
		return func() { h.losePowerAt(0, func() {}) }
	}
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			a, b := newFakeHosts(t)
			playHistory(a, b, seed, 8, fill)
		})
	}
}
