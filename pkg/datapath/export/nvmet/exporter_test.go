package nvmet_test

import (
	"io/fs"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenvmet"
)

func (h *host) answer(k *fakenvmet.Kernel, at netip.AddrPort, v export.Volume, node, key string) fakenvmet.Answer {
	answer, _ := k.Connect(at, h.Naming.Subsystem(v.UUID, node, 0).NQN, h.Naming.Subsystem(v.UUID, node, 0).Host(), key)
	return answer
}

func TestCrashAtEachStep(t *testing.T) {
	key, _ := secret.NVMeKeys()
	states := [][]export.Grant{nil, {keyedA}, {keyedA, readerB}, {keyedA, writerB}}
	for i := range len(states) * len(states) {
		from, to := states[i/len(states)], states[i%len(states)]
		for steps, isDone := 0, false; !isDone; steps++ {
			h, k := fakeHost(t)
			h.ensure(h.volume(0, from...))
			v, left := h.volume(0, to...), steps
			k.BeforeChange = func() error {
				a, b, keyless := h.answer(k, portal, v, "a", key), h.answer(k, portal, v, "b", ""), h.answer(k, portal, v, "a", "")
				if a == fakenvmet.NoDisk || b == fakenvmet.NoDisk || keyless == fakenvmet.Served || from != nil && to != nil && a != fakenvmet.Served {
					t.Errorf("transition %d, step %d: a gets %q, b %q, and a without its key %q", i, steps, a, b, keyless)
				}
				if left--; left < 0 {
					return unix.EIO
				}
				return nil
			}
			if isDone = h.Ensure(t.Context(), v) == nil; isDone != (left >= 0) {
				t.Fatalf("transition %d, step %d: success is %v with %d steps left", i, steps, isDone, left)
			}
			left = 1000
			h.restart()
			h.ensure(v)
			if to != nil {
				h.wantStatus(v, true, []string{"a", "b"}[:len(to)]...)
			}
			left = 0 // a correct export needs no change
			h.ensure(v)
			k.BeforeChange = nil
		}
	}
}

func TestAuthenticationIsNeverDroppedSilently(t *testing.T) {
	h, k := fakeHost(t)
	k.HasAuthentication = false
	v, client := h.volume(0, keyedA), export.Client{Node: volume.NodeID{Name: "a"}, CHAP: volume.CHAPDerived}
	_, err := h.Contact(t.Context(), v, client)
	wantError(t, err, fault.Precondition, "nvmeAuthentication: none")
	wantError(t, h.Ensure(t.Context(), v), fault.Precondition, "iSCSI")
	for _, c := range []struct {
		canAuthenticate, without bool
		mode                     string
		keyless                  fakenvmet.Answer
	}{{false, true, "none", fakenvmet.Served}, {true, false, "derived", fakenvmet.Rejected}, {true, true, "none", fakenvmet.Served}} {
		k.HasAuthentication, h.WithoutAuthentication = c.canAuthenticate, c.without
		h.restart()
		contact, err := h.Contact(t.Context(), v, client)
		if got := h.answer(k, portal, h.ensure(v), "a", ""); err != nil || contact[volume.KeyCHAP] != c.mode || got != c.keyless {
			t.Errorf("%+v: %v, %v, %q", c, contact, err, got)
		}
	}
}

func TestAccessIsRevokedWithoutTheDevice(t *testing.T) {
	h, _ := fakeHost(t)
	v := h.ensure(h.volume(0, writerA, writerB))
	h.Zvols.Wait, h.Zvols.Open = time.Millisecond, func(string) (zvol.Device, error) { return zvol.Device{}, fs.ErrNotExist }
	wantError(t, h.Ensure(t.Context(), h.volume(0, writerA)), fault.Unavailable, "did not appear")
	h.wantStatus(v, true, "a")
}

func TestALateAddressOpensWithAllSubsystems(t *testing.T) {
	h, k := fakeHost(t)
	early, late, both := h.volume(0, writerA), h.volume(1, writerA), []netip.AddrPort{portal, unbound}
	early.Portals, late.Portals = both, both
	must(t, h.CloseIdlePortals(t.Context(), both))
	h.ensure(early)
	k.MissingAddress = ""
	h.ensure(late)
	must(t, h.OpenPortals(t.Context(), both))
	if got := h.answer(k, unbound, early, "a", ""); got != fakenvmet.Served {
		t.Error(got)
	}
}

func TestNewKernelsAnnounceALimit(t *testing.T) {
	h, k := fakeHost(t)
	k.HasMDTS = true
	h.ensure(h.volume(0, writerA))
	if got := h.read(h.paths("nvmet/ports")[0] + "/param_mdts"); got != "8" {
		t.Errorf("param_mdts is %s", got)
	}
}

func TestControllerIDsDifferBetweenHosts(t *testing.T) {
	seen := map[string]bool{}
	for range 4 {
		h, _ := fakeHost(t)
		seen[h.read(h.subsystem(h.ensure(h.volume(0, writerA)), "a")+"/attr_cntlid_min")] = true
	}
	if len(seen) == 1 {
		t.Errorf("all hosts begin with %v", seen)
	}
}

func TestInvalidVolumesAreRefused(t *testing.T) {
	h, _ := fakeHost(t)
	for _, damage := range []func(*export.Volume){
		func(v *export.Volume) { v.UUID = "" },
		func(v *export.Volume) { v.UUID, v.Grants = "", nil },
		func(v *export.Volume) { v.Grants[0].Node = "a/b" },
		func(v *export.Volume) { v.SizeBytes = 0 },
		func(v *export.Volume) { v.Portals = nil },
	} {
		v := h.volume(0, writerA)
		damage(&v)
		wantError(t, h.Ensure(t.Context(), v), fault.Invalid, "")
	}
}
