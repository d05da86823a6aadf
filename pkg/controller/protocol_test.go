package controller_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func withoutParameters(name string, caps ...volume.Capability) provision.CreateRequest {
	return provision.CreateRequest{Name: name, Capabilities: caps}
}

func formattedAs(fsType string, m volume.AccessMode) volume.Capability {
	return volume.Capability{Type: volume.Mount, Mode: m, FSType: fsType}
}

func TestProtocolIsInferred(t *testing.T) {
	plain := withoutParameters("v", mounted(volume.SingleNodeWriter))
	mutable := plain
	mutable.Mutable = map[string]string{"zfs.recordsize": "16K"}
	for first, other := range map[string]string{"nfs": "iscsi", "iscsi": "nfs"} {
		for name, c := range map[string]struct {
			r    provision.CreateRequest
			want string
		}{
			"nothing":         {plain, first},
			"ext4":            {withoutParameters("v", formattedAs("ext4", volume.SingleNodeWriter)), first},
			"readers":         {withoutParameters("v", mounted(volume.MultiNodeReaderOnly)), first},
			"block":           {withoutParameters("v", asBlock(volume.SingleNodeWriter)), "iscsi"},
			"shared block":    {withoutParameters("v", asBlock(volume.MultiNodeMultiWriter)), "iscsi"},
			"xfs":             {withoutParameters("v", formattedAs("xfs", volume.SingleNodeWriter)), "iscsi"},
			"writers":         {withoutParameters("v", formattedAs("ext4", volume.MultiNodeMultiWriter)), "nfs"},
			"nfs parameter":   {with(plain, "squash", "root"), "nfs"},
			"iscsi parameter": {with(plain, "zfs.volblocksize", "8K"), "iscsi"},
			"mutable":         {mutable, "nfs"},
		} {
			t.Run(first+" first, "+name, func(t *testing.T) {
				e := newEnv(t)
				e.cfg.DefaultProtocol = first
				e.start()
				v := e.create(c.r)
				if v.Context["protocol"] != c.want {
					t.Errorf("the context is %v, want protocol %s", v.Context, c.want)
				}
				if reason, err := e.Validate(t.Context(), v.ID, c.r.Capabilities, c.r.Mutable); reason != "" || err != nil {
					t.Errorf("not confirmed: %s, %v", reason, err)
				}
				e.cfg.DefaultProtocol = other
				e.start()
				if diff := cmp.Diff(v, e.create(c.r)); diff != "" {
					t.Errorf("the repeat with another default differs:\n%s", diff)
				}
			})
		}
	}
}

func TestProtocolOfARepeatThatTheDefaultCannotSize(t *testing.T) {
	e := newEnv(t)
	r := sized(withoutParameters("v", mounted(volume.SingleNodeWriter)), 1e9, 1e9)
	e.create(r)
	e.cfg.DefaultProtocol = volume.ISCSI
	e.start()
	e.create(r)
}

func TestProtocolCannotBeInferred(t *testing.T) {
	_, err := newEnv(t).Create(t.Context(), withoutParameters("v", asBlock(volume.SingleNodeWriter), mounted(volume.MultiNodeMultiWriter)))
	wantKind(t, err, fault.Invalid, "with nfs,", "with iscsi,")
}

func TestProtocolComesFromTheSource(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		e.create(request("v", protocol))
		e.snapshot("s", "tank/v")
		plain := withoutParameters("c", mounted(volume.SingleNodeWriter))
		for _, s := range []volume.Source{ofSnapshot("tank/v@s"), ofVolume("tank/v")} {
			for _, r := range []provision.CreateRequest{from(plain, s), full(plain, s)} {
				for range 2 {
					if c := e.create(r); c.Context["protocol"] != protocol {
						t.Errorf("from %s: the context is %v", s, c.Context)
					}
				}
				must(t, e.Delete(t.Context(), "tank/c"))
			}
		}
	})
}

func TestProtocolOfCapacityIsThatOfCreate(t *testing.T) {
	e := newEnv(t)
	for _, c := range []volume.Capability{mounted(volume.SingleNodeWriter), formattedAs("xfs", volume.SingleNodeWriter)} {
		r := sized(withoutParameters("v"+c.FSType, c), 1, 0)
		_, least, _, err := e.Capacity(t.Context(), nil, r.Capabilities)
		if v := e.create(r); err != nil || v.CapacityBytes != least {
			t.Errorf("%s: the minimum is %d, the smallest volume has %d bytes: %v", c, least, v.CapacityBytes, err)
		}
	}
}

func TestContextHasTheRequestedFilesystem(t *testing.T) {
	e := newEnv(t)
	r := with(withoutParameters("v", formattedAs("xfs", volume.SingleNodeWriter)), "protocol", "iscsi")
	wantXFS := func(v volume.Volume) {
		t.Helper()
		if v.Context["fsType"] != "xfs" {
			t.Errorf("%s has the context %v", v.ID, v.Context)
		}
	}
	for range 2 {
		wantXFS(e.create(r))
		e.snapshot("s", "tank/v")
		wantXFS(e.create(from(request("clone", "iscsi"), ofVolume("tank/v"))))
		wantXFS(e.create(from(request("restored", "iscsi"), ofSnapshot("tank/v@s"))))
	}
}

func TestNFSIgnoresTheDiskTypeOfAClass(t *testing.T) {
	e := newEnv(t)
	want := e.create(request("v", "nfs"))
	for key, fsType := range map[string]string{"fsType": "ext4", "fstype": "XFS"} {
		if diff := cmp.Diff(want, e.create(with(request("v", "nfs"), key, fsType))); diff != "" {
			t.Errorf("%s changes the volume:\n%s", key, diff)
		}
	}
	for protocol, mode := range map[string]volume.AccessMode{"iscsi": volume.SingleNodeWriter, "nfs": volume.MultiNodeMultiWriter} {
		if v := e.create(with(withoutParameters(protocol, mounted(mode)), "fsType", "ext4")); v.Context["protocol"] != protocol {
			t.Errorf("%s: the context is %v, want protocol %s", mode, v.Context, protocol)
		}
	}
}
