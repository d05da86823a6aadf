package replica_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/replica"
)

func TestReversedRoundsGoToThePreviousOfThreeHosts(t *testing.T) {
	for name, activate := range map[string]func(a, b *host){
		"migration": func(a, _ *host) { a.must(a.migrate(a.t.Context(), time.Hour)) },
		"promotion": func(_, b *host) { b.promote() },
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newFakeHosts(t)
			b.configure = func(c *replica.Config) { c.Pools[0].Standby, c.Pools[0].IsStandbyHost = netip.AddrPort{}, true }
			a.address = netip.MustParseAddrPort("127.0.0.1:1") // a standby stores the source address of the calls
			c := a.addThird()
			a.create("share")
			a.sync()
			activate(a, b)
			for _, data := range []string{"first", "after a restart"} {
				b.write("share", data)
				b.sync()
				b.start()
			}
			if _, err := c.Get(t.Context(), c.parent); err == nil {
				t.Error("the third host has a copy")
			}
		})
	}
}

func TestRaisedRecordSizeNeedsAFullStreamAfterEachReversal(t *testing.T) {
	a, b := newFakeHosts(t)
	names := []string{"raised", "inherits", "lowered", "secret", "disk"}
	a.must(a.SetAll(t.Context(), a.parent, settings("recordsize=16384")))
	a.create(names...)
	a.sync()
	a.must(a.SetAll(t.Context(), a.parent, settings("recordsize=32768")))
	a.set("raised", "recordsize=131072")
	a.set("lowered", "recordsize=4096")
	a.snapshot("lowered@s")
	a.clone("lowered@s", "clone")
	round := func(h *host, full, incremental int) {
		t.Helper()
		for _, name := range append([]string{"clone"}, names...) {
			h.write(name, h.parent)
		}
		h.sent = nil
		h.must(h.pool.Sync(t.Context()))
		h.wantStreams(full, incremental, 0)
	}
	round(a, 0, 7)
	for _, h := range []*host{b, a} {
		h.must(h.other.migrate(t.Context(), time.Hour))
		round(h, 3, 3)
		h.other.start()
		round(h, 0, 6)
		h.other.wantDiverged()
	}
}

func TestPromotionInheritsNoMountPointFromAnAdministrator(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	b.set("share", "mountpoint=/mnt/look")
	a.sync()
	b.promote()
	if dir, isOwn := b.get("share").Own("mountpoint"); isOwn {
		t.Errorf("the volume is mounted at %s", dir)
	}
}
