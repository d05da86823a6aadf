package provision_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func withoutParameters(name string, caps ...volume.Capability) provision.CreateRequest {
	return provision.CreateRequest{Name: name, Capabilities: caps}
}

func formattedAs(fsType string, m volume.AccessMode) volume.Capability {
	return volume.Capability{Type: volume.Mount, Mode: m, FSType: fsType}
}

func TestProtocolIsInferred(t *testing.T) {
	plain := withoutParameters("v", rig.Mounted(volume.SingleNodeWriter))
	mutable := plain
	mutable.Mutable = map[string]string{"zfs.recordsize": "16K"}
	for first, other := range map[string]string{"nfs": "iscsi", "iscsi": "nfs"} {
		for name, c := range map[string]struct {
			r    provision.CreateRequest
			want string
		}{
			"nothing":         {plain, first},
			"ext4":            {withoutParameters("v", formattedAs("ext4", volume.SingleNodeWriter)), first},
			"readers":         {withoutParameters("v", rig.Mounted(volume.MultiNodeReaderOnly)), first},
			"block":           {withoutParameters("v", rig.AsBlock(volume.SingleNodeWriter)), "iscsi"},
			"shared block":    {withoutParameters("v", rig.AsBlock(volume.MultiNodeMultiWriter)), "iscsi"},
			"xfs":             {withoutParameters("v", formattedAs("xfs", volume.SingleNodeWriter)), "iscsi"},
			"writers":         {withoutParameters("v", formattedAs("ext4", volume.MultiNodeMultiWriter)), "nfs"},
			"nfs parameter":   {rig.With(plain, "squash", "root"), "nfs"},
			"iscsi parameter": {rig.With(plain, "zfs.volblocksize", "8K"), "iscsi"},
			"mutable":         {mutable, "nfs"},
		} {
			t.Run(first+" first, "+name, func(t *testing.T) {
				e := rig.New(t)
				e.Config.DefaultProtocol = first
				e.Start()
				v := e.MustCreate(c.r)
				if v.Context["protocol"] != c.want {
					t.Errorf("the context is %v, want protocol %s", v.Context, c.want)
				}
				if reason, err := e.Validate(t.Context(), v.ID, c.r.Capabilities, c.r.Mutable); reason != "" || err != nil {
					t.Errorf("not confirmed: %s, %v", reason, err)
				}
				e.Config.DefaultProtocol = other
				e.Start()
				if diff := cmp.Diff(v, e.MustCreate(c.r)); diff != "" {
					t.Errorf("the repeat with another default differs:\n%s", diff)
				}
			})
		}
	}
}

func TestProtocolOfARepeatThatTheDefaultCannotSize(t *testing.T) {
	e := rig.New(t)
	r := rig.Sized(withoutParameters("v", rig.Mounted(volume.SingleNodeWriter)), 1e9, 1e9)
	e.MustCreate(r)
	e.Config.DefaultProtocol = volume.ISCSI
	e.Start()
	e.MustCreate(r)
}

func TestProtocolCannotBeInferred(t *testing.T) {
	_, err := rig.New(t).Create(t.Context(), withoutParameters("v", rig.AsBlock(volume.SingleNodeWriter), rig.Mounted(volume.MultiNodeMultiWriter)))
	rig.WantKind(t, err, fault.Invalid, "with nfs,", "with iscsi,")
}

func TestProtocolComesFromTheSource(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		e.MustSnapshot("s", "tank/v")
		plain := withoutParameters("c", rig.Mounted(volume.SingleNodeWriter))
		for _, s := range []volume.Source{rig.OfSnapshot("tank/v@s"), rig.OfVolume("tank/v")} {
			for _, r := range []provision.CreateRequest{rig.From(plain, s), rig.FullCopy(plain, s)} {
				for range 2 {
					if c := e.MustCreate(r); c.Context["protocol"] != protocol {
						t.Errorf("from %s: the context is %v", s, c.Context)
					}
				}
				rig.Must(t, e.Delete(t.Context(), "tank/c"))
			}
		}
	})
}

func TestProtocolOfCapacityIsThatOfCreate(t *testing.T) {
	e := rig.New(t)
	for _, c := range []volume.Capability{rig.Mounted(volume.SingleNodeWriter), formattedAs("xfs", volume.SingleNodeWriter)} {
		r := rig.Sized(withoutParameters("v"+c.FSType, c), 1, 0)
		_, least, _, err := e.Capacity(t.Context(), nil, r.Capabilities)
		if v := e.MustCreate(r); err != nil || v.CapacityBytes != least {
			t.Errorf("%s: the minimum is %d, the smallest volume has %d bytes: %v", c, least, v.CapacityBytes, err)
		}
	}
}

func TestContextHasTheRequestedFilesystem(t *testing.T) {
	e := rig.New(t)
	r := rig.With(withoutParameters("v", formattedAs("xfs", volume.SingleNodeWriter)), "protocol", "iscsi")
	wantXFS := func(v volume.Volume) {
		t.Helper()
		if v.Context["fsType"] != "xfs" {
			t.Errorf("%s has the context %v", v.ID, v.Context)
		}
	}
	for range 2 {
		wantXFS(e.MustCreate(r))
		e.MustSnapshot("s", "tank/v")
		wantXFS(e.MustCreate(rig.From(rig.Request("clone", "iscsi"), rig.OfVolume("tank/v"))))
		wantXFS(e.MustCreate(rig.From(rig.Request("restored", "iscsi"), rig.OfSnapshot("tank/v@s"))))
	}
}

func TestNFSIgnoresTheDiskTypeOfAClass(t *testing.T) {
	e := rig.New(t)
	want := e.MustCreate(rig.Request("v", "nfs"))
	for key, fsType := range map[string]string{"fsType": "ext4", "fstype": "XFS"} {
		if diff := cmp.Diff(want, e.MustCreate(rig.With(rig.Request("v", "nfs"), key, fsType))); diff != "" {
			t.Errorf("%s changes the volume:\n%s", key, diff)
		}
	}
	for protocol, mode := range map[string]volume.AccessMode{"iscsi": volume.SingleNodeWriter, "nfs": volume.MultiNodeMultiWriter} {
		if v := e.MustCreate(rig.With(withoutParameters(protocol, rig.Mounted(mode)), "fsType", "ext4")); v.Context["protocol"] != protocol {
			t.Errorf("%s: the context is %v, want protocol %s", mode, v.Context, protocol)
		}
	}
}
