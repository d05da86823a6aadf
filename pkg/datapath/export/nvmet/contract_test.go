package nvmet_test

import (
	"errors"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

var contract = map[string]func(*testing.T, *host){
	"grants": testGrants, "repair": testRepair, "parallel": testParallel, "foreign": testForeign, "missing address": testMissingAddress,
}

func TestContract(t *testing.T) {
	for name, test := range contract {
		t.Run(name, func(t *testing.T) {
			h, _ := fakeHost(t)
			test(t, h)
		})
	}
}

func testGrants(t *testing.T, h *host) {
	v := h.ensure(h.volume(0, writerA))
	h.wantStatus(v, true, "a")
	alone := h.objects()
	h.wantStatus(h.ensure(h.volume(0, readerB, writerA)), true, "a", "b")
	h.wantStatus(h.ensure(v), true, "a")
	if now := h.objects(); !slices.Equal(now, alone) {
		t.Errorf("after the reader has left: %q, want %q", now, alone)
	}
	v.Portals = []netip.AddrPort{portal6}
	h.wantStatus(h.ensure(v), true, "a")
	if now := h.objects(); len(now) != len(alone) || slices.Equal(now, alone) {
		t.Errorf("the port was not replaced: %q", now)
	}
	v.Source = h.source(1)
	wantError(t, h.Ensure(t.Context(), v), fault.Precondition, "another device")
}

func testRepair(t *testing.T, h *host) {
	v := h.ensure(h.volume(0, writerA))
	dir := h.subsystem(v, "a")
	must(t, h.FS.Write(dir+"/namespaces/1/enable", "0"))
	h.wantStatus(v, false, "a")
	h.wantStatus(h.ensure(v), true, "a")

	must(t, h.FS.Unlink(h.paths(dir + "/allowed_hosts")[0]), h.FS.Write(dir+"/attr_allow_any_host", "1"))
	h.wantStatus(v, false)
	h.wantStatus(h.ensure(v), true, "a")

	const stranger = "nvmet/hosts/nqn.2026-01.io.example:stranger"
	must(t, h.FS.Mkdir(stranger), h.FS.Symlink(stranger, dir+"/allowed_hosts/stranger"))
	h.wantStatus(v, false)
	h.wantStatus(h.ensure(v), true, "a")
	must(t, h.FS.Rmdir(stranger))
}

// The volumes race to create and remove their shared port.
func testParallel(t *testing.T, h *host) {
	volumes := []export.Volume{h.volume(0, writerA), h.volume(1, writerA), h.volume(2, writerA, readerB)}
	var group errgroup.Group
	for _, v := range volumes {
		group.Go(func() error {
			return errors.Join(h.Ensure(t.Context(), v), h.Remove(t.Context(), v.UUID), h.Ensure(t.Context(), v))
		})
	}
	must(t, group.Wait())
	list, err := h.List(t.Context())
	if err != nil || len(list) != len(volumes) || slices.ContainsFunc(list, func(st export.Status) bool { return !st.Complete }) {
		t.Errorf("%+v, %v", list, err)
	}
}

func testForeign(t *testing.T, h *host) {
	ctx, other := t.Context(), *h
	other.Naming = naming(t, "ab")
	other.restart()
	theirs, ours := other.ensure(h.volume(1, writerA)), h.volume(0, writerA)
	defer func() { must(t, other.Remove(ctx, theirs.UUID)) }()
	wantError(t, h.Ensure(ctx, ours), fault.Precondition, "nvmePort")
	must(t, h.CloseIdlePortals(ctx, ours.Portals), h.Remove(ctx, theirs.UUID), h.Remove(ctx, ours.UUID))
	other.wantStatus(theirs, true, "a")
	own, err1 := h.List(ctx)
	foreign, err2 := h.ListForeign(ctx)
	names, err3 := h.ForeignAt(ctx, portal)
	must(t, err1, err2, err3)
	if len(own) > 0 || len(names) != 1 || !slices.ContainsFunc(foreign, func(f export.Foreign) bool { return f.Name == names[0] }) {
		t.Errorf("own %v, foreign %v, at the portal %v", own, foreign, names)
	}
}

func testMissingAddress(t *testing.T, h *host) {
	v := h.volume(0, writerA)
	v.Portals = []netip.AddrPort{unbound}
	wantError(t, h.Ensure(t.Context(), v), fault.Unavailable, "pools.addresses")
	v.Portals = append(v.Portals, portal)
	must(t, h.CloseIdlePortals(t.Context(), v.Portals))
	h.wantStatus(h.ensure(v), false, "a")
	must(t, h.OpenPortals(t.Context(), v.Portals))
	h.wantStatus(v, true, "a")
	if isClosed, err := h.Firewall.IsClosed(unbound); !isClosed {
		t.Errorf("the incomplete portal is open: %v", err)
	}
}
