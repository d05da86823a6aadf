package provision_test

import (
	"math"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// C47: the size of a new volume for each requested range.
func TestSizes(t *testing.T) {
	const mib = 1 << 20
	cases := []struct {
		name            string
		protocol        string
		required, limit int64
		want            int64
		kind            error
	}{
		{"rounded up to the block", "iscsi", 4000000000, 0, 4000006144, nil},
		{"a quota is not rounded", "nfs", 4000000000, 0, 4000000000, nil},
		{"no multiple within the limit", "iscsi", 4000000000, 4000000000, 0, fault.Range},
		{"an exact quota", "nfs", 4000000000, 4000000000, 4000000000, nil},
		{"rounded within the limit", "iscsi", 4000000000, 4000006144, 4000006144, nil},
		{"one byte less", "iscsi", 4000000000, 4000006143, 0, fault.Range},
		{"more than the limit", "iscsi", 5 * rig.GiB, 3 * rig.GiB, 0, fault.Invalid},
		{"negative", "iscsi", -1, 0, 0, fault.Invalid},
		{"a negative limit", "nfs", 0, -1, 0, fault.Invalid},
		{"none", "iscsi", 0, 0, rig.GiB, nil},
		{"none", "nfs", 0, 0, rig.GiB, nil},
		{"a limit above the default", "nfs", 0, 5 * rig.GiB, rig.GiB, nil},
		{"a limit below the default", "iscsi", 0, 100*mib + 1, 100 * mib, nil},
		{"a limit of 1 MiB", "nfs", 0, mib, mib, nil},
		{"a limit below the minimum", "nfs", 0, mib - 1, 0, fault.Range},
		{"one byte", "nfs", 1, 0, mib, nil},
		{"enormous", "nfs", math.MaxInt64, 0, 0, fault.Range},
		{"enormous", "iscsi", math.MaxInt64, 0, 0, fault.Range},
		{"enormous with its limit", "iscsi", math.MaxInt64, math.MaxInt64, 0, fault.Range},
		{"a byte too much", "iscsi", volume.MaxBytes + 1, 0, 0, fault.Range},
		{"below what the filesystem needs", "iscsi", mib, 0, 8 * mib, nil},
		{"a limit below what it needs", "iscsi", 0, mib, 0, fault.Range},
	}
	for _, c := range cases {
		t.Run(c.protocol+" "+c.name, func(t *testing.T) {
			e := rig.New(t)
			r := rig.Request("v", c.protocol)
			r.Size = volume.Range{RequiredBytes: c.required, LimitBytes: c.limit}
			v, err := e.Create(t.Context(), r)
			if c.kind != nil {
				rig.WantKind(t, err, c.kind)
				e.WantDatasets()
				return
			}
			rig.Must(t, err)
			if v.CapacityBytes != c.want {
				t.Errorf("%d bytes, want %d", v.CapacityBytes, c.want)
			}
			again := e.MustCreate(r)
			if again.CapacityBytes != v.CapacityBytes {
				t.Errorf("a repeat says %d bytes, the first call %d", again.CapacityBytes, v.CapacityBytes)
			}
		})
	}
}

// A block volume has no filesystem that needs room.
func TestSmallBlockVolume(t *testing.T) {
	e := rig.New(t)
	r := rig.Request("v", "iscsi")
	r.Capabilities = []volume.Capability{rig.AsBlock(volume.SingleNodeWriter)}
	r.Size = volume.Range{LimitBytes: 1 << 20}
	if v := e.MustCreate(r); v.CapacityBytes != 1<<20 {
		t.Errorf("%d bytes", v.CapacityBytes)
	}
}

// A thick volume that does not fit is refused, and leaves nothing.
func TestNoSpace(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		r := rig.With(rig.Request("v", protocol), "thin", "false")
		r.Size = volume.Range{RequiredBytes: 2 * 64 * rig.GiB}
		_, err := e.Create(t.Context(), r)
		rig.WantKind(t, err, fault.Exhausted)
		e.WantDatasets()
	})
}

// A size below the filesystem's minimum is raised to the minimum, if the limit allows.
func TestSizeBelowTheFilesystemsMinimum(t *testing.T) {
	const least = 300 << 20
	for _, c := range []struct{ required, limit, want int64 }{
		{10 << 20, 0, least}, {100 << 20, least - 1, 0}, {100 << 20, least, least}, {100 << 20, rig.GiB, least}, {least, rig.GiB, least},
	} {
		e := rig.New(t)
		r := rig.With(rig.Request("v", volume.ISCSI), "fsType", "xfs")
		r.Size = volume.Range{RequiredBytes: c.required, LimitBytes: c.limit}
		v, err := e.Create(t.Context(), r)
		if c.want == 0 {
			rig.WantKind(t, err, fault.Range, "xfs")
			continue
		}
		rig.Must(t, err)
		if v.CapacityBytes != c.want {
			t.Errorf("%+v: %d bytes", c, v.CapacityBytes)
		}
		e.MustCreate(r)
	}
}

// The minimum and maximum sizes that GetCapacity reports are exact. The call changes
// nothing.
func TestCapacityLimitsAreExact(t *testing.T) {
	xfs := rig.Mounted(volume.SingleNodeWriter)
	xfs.FSType = "xfs"
	for _, c := range []struct {
		name       string
		parameters map[string]string
		caps       []volume.Capability
		least      int64
	}{
		{"nfs", map[string]string{"protocol": "nfs"}, nil, 1 << 20},
		{"ext4 by default", map[string]string{"protocol": "iscsi"}, nil, 8 << 20},
		{"xfs by the parameters", map[string]string{"protocol": "iscsi", "fsType": "xfs"}, nil, 300 << 20},
		{"xfs by the capability", map[string]string{"protocol": "iscsi"}, []volume.Capability{xfs}, 300 << 20},
		{"block", map[string]string{"protocol": "iscsi"}, []volume.Capability{rig.AsBlock(volume.SingleNodeWriter)}, 1 << 20},
		{"small blocks", map[string]string{"protocol": "iscsi", "zfs.volblocksize": "4K"}, []volume.Capability{rig.AsBlock(volume.SingleNodeWriter)}, 1 << 20},
	} {
		for _, thin := range []string{"true", "false"} {
			t.Run(c.name+" thin="+thin, func(t *testing.T) {
				e := rig.New(t)
				r := provision.CreateRequest{Name: "v", Parameters: c.parameters, Capabilities: c.caps}
				if c.caps == nil {
					r.Capabilities = []volume.Capability{rig.Mounted(volume.SingleNodeWriter)}
				}
				r = rig.With(r, "thin", thin)
				before := e.Pool.Names()
				available, least, most, err := e.Capacity(t.Context(), r.Parameters, c.caps)
				rig.Must(t, err)
				if least != c.least || available <= 0 || thin == "true" && most != volume.MaxBytes || thin == "false" && most > available {
					t.Errorf("available %d, from %d to %d", available, least, most)
				}
				if len(e.Pool.Names()) != len(before) {
					t.Error("GetCapacity created a dataset")
				}
				r.Size = volume.Range{LimitBytes: least}
				rig.Must(t, e.Delete(t.Context(), e.MustCreate(r).ID))
				r.Size = volume.Range{RequiredBytes: most}
				rig.Must(t, e.Delete(t.Context(), e.MustCreate(r).ID))
				r.Size.RequiredBytes = most + 1
				if _, err := e.Create(t.Context(), r); err == nil {
					t.Errorf("a volume of %d bytes was also created", r.Size.RequiredBytes)
				}
			})
		}
	}
}

// Without a protocol parameter, the first protocol that can serve the request is used.
func TestCapacityWithoutAProtocol(t *testing.T) {
	e := rig.New(t)
	for _, parameters := range []map[string]string{nil, {"zfs.recordsize": "1M"}, {"fsType": "xfs"}} {
		_, _, _, err := e.Capacity(t.Context(), parameters, nil)
		rig.Must(t, err)
	}
	shared := []volume.Capability{rig.Mounted(volume.MultiNodeMultiWriter)}
	_, least, _, err := e.Capacity(t.Context(), nil, shared)
	rig.Must(t, err)
	if least != volume.MinBytes {
		t.Errorf("the least is %d", least)
	}
	_, _, _, err = e.Capacity(t.Context(), map[string]string{"protocol": "iscsi"}, shared)
	rig.WantKind(t, err, fault.Invalid)
}

func TestCapacity(t *testing.T) {
	e := rig.New(t)
	free := func() int64 {
		n, _, _, err := e.Capacity(t.Context(), nil, nil)
		rig.Must(t, err)
		return n
	}
	before := free()
	if before <= 0 || before > storage.PoolBytes {
		t.Errorf("%d bytes of %d", before, storage.PoolBytes)
	}
	e.MustCreate(rig.With(rig.Request("v", "nfs"), "thin", "false"))
	if after := free(); after > before-rig.GiB {
		t.Errorf("%d bytes after a reservation, %d before", after, before)
	}
	_, _, _, err := e.Capacity(t.Context(), map[string]string{"colour": "blue"}, nil)
	rig.WantKind(t, err, fault.Invalid)
	_, _, _, err = e.Capacity(t.Context(), map[string]string{"pool": "none"}, nil)
	rig.WantKind(t, err, fault.Invalid)
}
