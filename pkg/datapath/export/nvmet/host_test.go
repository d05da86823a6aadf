package nvmet_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nvmet"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenvmet"
)

const (
	volumeBytes    = 96 << 20
	missingAddress = "203.0.113.77"
)

var (
	portal  = netip.MustParseAddrPort("127.0.0.1:4431")
	portal6 = netip.MustParseAddrPort("[::1]:4431")
	unbound = netip.MustParseAddrPort(missingAddress + ":4431")

	secret  = chap.Credentials{User: "a", Password: "sentinel-of-node", MutualUser: "tarn", MutualPassword: "sentinel-of-host"}
	writerA = export.Grant{Node: "a"}
	writerB = export.Grant{Node: "b"}
	readerB = export.Grant{Node: "b", ReadOnly: true}
	keyedA  = export.Grant{Node: "a", CHAP: &secret}
)

// host is an Exporter on the fake or the real kernel.
type host struct {
	*nvmet.Exporter
	nvmet.Config
	t *testing.T
	// source returns the device of the nth volume.
	source func(n int) string
}

func naming(t *testing.T, instance string) volume.NQNScheme {
	iqn, err := volume.NewIQNScheme("iqn.2026-01.io.example", instance)
	must(t, err)
	nqn, err := iqn.NQN()
	must(t, err)
	return nqn
}

// newHost returns a host that must be empty once the listed exports are removed.
func newHost(t *testing.T, kernel nvmet.Kernel, source func(int) string) *host {
	log := quiet.Logger()
	h := &host{t: t, source: source, Config: nvmet.Config{
		Kernel: kernel, Naming: naming(t, "a"), Log: log, RunDir: t.TempDir(), Zvols: zvol.NewOpener(log), Runner: run.New(log),
	}}
	h.restart()
	must(t, h.Ready(t.Context()))
	before := h.objects()
	t.Cleanup(func() {
		ctx := context.Background()
		list, err := h.List(ctx)
		for _, st := range list {
			must(t, h.Remove(ctx, st.UUID))
		}
		must(t, err, h.OpenPortals(ctx, []netip.AddrPort{portal, portal6, unbound}))
		if after := h.objects(); !slices.Equal(before, after) {
			t.Errorf("left behind: %q, want %q", after, before)
		}
	})
	return h
}

func fakeHost(t *testing.T) (*host, *fakenvmet.Kernel) {
	k := fakenvmet.New()
	k.MissingAddress = missingAddress
	h := newHost(t, k.Interfaces(), func(n int) string { return fmt.Sprint("/dev/zvol/tank/v", n) })
	h.Zvols.Open = func(link string) (zvol.Device, error) { return k.Zvol(link, volumeBytes), nil }
	return h, k
}

func (h *host) restart() { h.Exporter = nvmet.New(h.Config) }

func (h *host) objects() []string {
	list, err := h.Mapper.List()
	links, globErr := filepath.Glob(h.RunDir + "/tarn-*")
	must(h.t, err, globErr)
	return slices.Concat(list, links, h.paths("nvmet/subsystems"), h.paths("nvmet/hosts"), h.paths("nvmet/ports"))
}

func (h *host) paths(dir string) (list []string) {
	entries, err := h.FS.List(dir)
	must(h.t, err)
	for _, e := range entries {
		list = append(list, dir+"/"+e.Name)
	}
	return list
}

func (h *host) read(attribute string) string {
	h.t.Helper()
	value, err := h.FS.Read(attribute)
	must(h.t, err)
	return value
}

func (h *host) volume(n int, grants ...export.Grant) export.Volume {
	return export.Volume{
		ID: fmt.Sprint("tank/v", n), UUID: fmt.Sprintf("%08x5eed5eed5eed5eed%08x", n, n), Source: h.source(n),
		SizeBytes: volumeBytes, Portals: []netip.AddrPort{portal}, Grants: grants,
	}
}

func (h *host) subsystem(v export.Volume, node string) string {
	return "nvmet/subsystems/" + h.Naming.Subsystem(v.UUID, node, 0).NQN
}

func (h *host) ensure(v export.Volume) export.Volume {
	h.t.Helper()
	must(h.t, h.Ensure(h.t.Context(), v))
	return v
}

func (h *host) wantStatus(v export.Volume, complete bool, nodes ...string) {
	h.t.Helper()
	st, exists, err := h.Status(h.t.Context(), v.UUID)
	if err != nil || !exists || st.Complete != complete || st.Source != v.Source || !slices.Equal(st.Clients, nodes) {
		h.t.Fatalf("status is %+v, %v; want complete=%v for %q", st, err, complete, nodes)
	}
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err, kind error, text string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %v with %q", err, kind, text)
	}
}
