package replica_test

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/test/fake/fakestream"
	"github.com/tarn-csi/tarn/test/poll"
)

func (h *host) role() record.Role {
	role, err := record.ReadRole(h.fake().Peek(h.parent))
	h.must(err)
	return role
}

func TestLastCopyServesAfterAnUnnoticedPromotion(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("disk")
	a.sync()
	a.isOff.Store(true)
	b.must(b.pool.Promote(t.Context()))
	a.start()
	wantError(t, a.pool.PromoteAgain(t.Context()), "serves pool tank too")
	b.isOff.Store(true)
	wantError(t, a.pool.Promote(t.Context()), "add --again")
	a.must(a.pool.PromoteAgain(t.Context()))
	guid, err := b.PoolProperty(t.Context(), b.parent, "guid")
	b.must(err)
	followed := directory.Report{GUID: guid, Lineage: directory.Lineage{Generation: b.role().Generation}}
	if role := a.role(); !a.serves() || !(directory.Lineage{Generation: role.Generation, GUIDs: role.GUIDs}).Supersedes(followed) {
		t.Errorf("a node would ignore %+v", role)
	}
}

func TestTwoPromotedCopiesAreReportedAndKept(t *testing.T) {
	a, b := newFakeHosts(t)
	c := a.addThird()
	a.create("disk")
	a.sync()
	a.swapPeers()
	a.must(a.pool.Sync(t.Context()))
	a.isOff.Store(true)
	for _, h := range []*host{b, c} {
		h.must(h.pool.Promote(t.Context()))
		h.write("disk", h.parent)
		h.isOff.Store(true)
	}
	if record.ExportIDOf(b.get("disk")) == record.ExportIDOf(c.get("disk")) {
		t.Error("both disks have the same serial")
	}
	// A migration begins a later term, which must not decide between the two.
	a.start()
	c.start()
	c.must(c.migrate(t.Context(), time.Hour))
	a.swapPeers()
	b.start()
	a.wantConcern("two hosts have an active copy")
	b.wantConcern("two hosts have an active copy")
	wantError(t, a.pool.Sync(t.Context()), "both hosts have an active copy")
	b.accept()
	a.must(a.pool.Sync(t.Context()))
	b.wantData("disk", c.parent)
	b.wantDiverged(b.parent)
}

func TestReinstalledHostPointsToTheStandby(t *testing.T) {
	for _, hasNewVolume := range []bool{false, true} {
		a, b := newFakeHosts(t)
		a.create("share")
		a.sync()
		a.stop()
		a.storage = fakestream.New("tank")
		a.start()
		a.wantConcern("tarn pool promote", "this host has no copy")
		a.must(a.Create(t.Context(), zfs.Spec{Name: a.parent}))
		a.wantConcern("tarn pool promote", "only in this copy: share")
		wantError(t, a.pool.Sync(t.Context()), "has another pool")
		b.must(b.pool.Promote(t.Context()))
		b.wantConcern("two hosts have an active copy")
		if hasNewVolume {
			a.create("new")
			wantError(t, b.pool.Sync(t.Context()), "has another pool")
			a.accept()
		}
		if b.sync(); hasNewVolume {
			a.wantDiverged("new")
		}
	}
}

func TestHangingThirdHostDelaysNoDemotion(t *testing.T) {
	a, b := newFakeHosts(t)
	c := a.addThird()
	a.sync()
	a.isFiltered.Store(true)
	b.must(b.pool.Promote(t.Context()))
	c.fake().SetAround(func(_ string, do func() error) error {
		poll.Until(t, "the withdrawal", a.isWithdrawn.Load)
		return do()
	})
	if a.must(a.pool.Check(t.Context())); a.serves() {
		t.Error("the old host serves the pool")
	}
}

func TestStandbyContinuesInTheOtherDirection(t *testing.T) {
	a, b := newFakeHosts(t)
	b.configure = func(c *replica.Config) { c.Pools[0].Standby, c.Pools[0].IsStandbyHost = netip.AddrPort{}, true }
	b.start()
	a.create("share")
	a.must(a.migrate(t.Context(), time.Hour))
	_, err := b.pool.Forget(t.Context())
	b.must(err)
	b.sync()
	b.wantConcern()

	b.configure = func(c *replica.Config) { c.Pools[0].Standby = netip.AddrPort{} }
	b.start()
	b.wantConcern("pool tank has no standby")
	_, err = b.pool.Forget(t.Context())
	b.must(err)
	b.start()
	b.wantConcern()
}

func TestRewoundStandbyContinues(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	rewind, second := b.Checkpoint(), time.Now().Unix()
	poll.Until(t, "the next second", func() bool { return time.Now().Unix() > second })
	for range 3 {
		a.write("share", "newer")
		a.sync()
	}
	rewind()
	a.sync()
}

func TestOnlyARemainingExportBlocksAPromotion(t *testing.T) {
	a, b := newFakeHosts(t)
	a.sync()
	b.isOff.Store(true)
	a.withdrawal = errors.New("the target remains")
	wantError(t, a.pool.PromoteAgain(t.Context()), "the target remains")
	a.withdrawal = move.InUse(zfs.ErrBusy)
	a.must(a.pool.Promote(t.Context()))
}
