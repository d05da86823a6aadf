package provision_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// number returns a numeric property of the volume's dataset.
func number(e *rig.Env, component, property string) int64 {
	e.T.Helper()
	d, err := e.Pool.Get(e.T.Context(), rig.Parent+"/"+component)
	rig.Must(e.T, err)
	return d.Bytes(property)
}

// wantSize checks the size that ZFS enforces.
func wantSize(e *rig.Env, protocol string, bytes int64) {
	e.T.Helper()
	property := "refquota"
	if protocol == volume.ISCSI {
		property = "volsize"
	}
	if got := number(e, "v", property); got != bytes {
		e.T.Errorf("%s is %d, want %d", property, got, bytes)
	}
}

// wantReserved checks that the reservation matches the given volume size.
func wantReserved(e *rig.Env, protocol string, bytes int64) {
	e.T.Helper()
	want := bytes
	if protocol == volume.ISCSI {
		r := rig.With(rig.Request("like", protocol), "thin", "false")
		r.Size.RequiredBytes = bytes
		v, err := e.Create(e.T.Context(), r)
		rig.Must(e.T, err)
		want = number(e, "like", "refreservation")
		rig.Must(e.T, e.Delete(e.T.Context(), v.ID))
	}
	if got := number(e, "v", "refreservation"); got != want {
		e.T.Errorf("%d bytes are reserved, want %d", got, want)
	}
}

// Each case expands a volume of 1 GiB.
func TestExpandedSizes(t *testing.T) {
	const odd = 2*rig.GiB + 1
	cases := []struct {
		name            string
		protocol        string
		required, limit int64
		want            int64
		kind            error
	}{
		{"twice as large", "nfs", 2 * rig.GiB, 0, 2 * rig.GiB, nil},
		{"twice as large", "iscsi", 2 * rig.GiB, 2 * rig.GiB, 2 * rig.GiB, nil},
		{"a quota is not rounded", "nfs", odd, odd, odd, nil},
		{"rounded up to the block", "iscsi", odd, 0, 2*rig.GiB + 16<<10, nil},
		{"the limit is checked after rounding", "iscsi", odd, odd, 0, fault.Range},
		{"rounded within the limit", "iscsi", odd, 2*rig.GiB + 16<<10, 2*rig.GiB + 16<<10, nil},
		{"the same", "iscsi", rig.GiB, rig.GiB, rig.GiB, nil},
		{"less, and today's size is in the range", "nfs", rig.GiB / 2, 2 * rig.GiB, rig.GiB, nil},
		{"less, and any more will do", "iscsi", 1, 0, rig.GiB, nil},
		{"a shrink", "nfs", rig.GiB / 2, rig.GiB - 1, 0, fault.Range},
		{"a shrink", "iscsi", 0, rig.GiB - 1, 0, fault.Range},
		{"a limit alone", "nfs", 0, 2 * rig.GiB, rig.GiB, nil},
		{"nothing", "nfs", 0, 0, 0, fault.Invalid},
		{"negative", "iscsi", -1, 0, 0, fault.Invalid},
		{"more than the limit", "iscsi", 3 * rig.GiB, 2 * rig.GiB, 0, fault.Invalid},
		{"enormous", "nfs", volume.MaxBytes + 1, 0, 0, fault.Range},
		{"enormous", "iscsi", 1<<63 - 1, 1<<63 - 1, 0, fault.Range},
	}
	for _, c := range cases {
		t.Run(c.protocol+" "+c.name, func(t *testing.T) {
			e := rig.New(t)
			v := e.MustCreate(rig.Request("v", c.protocol))
			bytes, node, err := e.Expand(t.Context(), rig.Larger(v.ID, c.required, c.limit))
			if c.kind != nil {
				rig.WantKind(t, err, c.kind)
				wantSize(e, c.protocol, rig.GiB)
				return
			}
			rig.Must(t, err)
			if bytes != c.want {
				t.Errorf("%d bytes, want %d", bytes, c.want)
			}
			if node != (c.protocol == volume.ISCSI) {
				t.Errorf("node expansion is required: %t", node)
			}
			wantSize(e, c.protocol, c.want)
			// Retrying the original CreateVolume returns the current size.
			if again := e.MustCreate(rig.Request("v", c.protocol)); again.CapacityBytes != c.want {
				t.Errorf("CreateVolume again says %d bytes, want %d", again.CapacityBytes, c.want)
			}
		})
	}
}

func TestExpandMissingVolume(t *testing.T) {
	e := rig.New(t)
	for _, id := range []string{"tank/none", "nopool/v", "../v"} {
		_, _, err := e.Expand(t.Context(), rig.Larger(id, rig.GiB, 0))
		rig.WantKind(t, err, fault.NotFound)
	}
	rig.Must(t, e.Pool.Make(rig.Parent+"/foreign"))
	_, _, err := e.Expand(t.Context(), rig.Larger("tank/foreign", rig.GiB, 0))
	rig.WantKind(t, err, fault.NotFound)
}

func TestExpandForACapabilityThatTheProtocolCannotServe(t *testing.T) {
	e := rig.New(t)
	r := rig.Larger(e.MustCreate(rig.Request("v", volume.NFS)).ID, 2*rig.GiB, 0)
	c := rig.AsBlock(volume.SingleNodeWriter)
	r.Capability = &c
	_, _, err := e.Expand(t.Context(), r)
	rig.WantKind(t, err, fault.Invalid, "nfs", "block")
	wantSize(e, volume.NFS, rig.GiB)
}

// An expansion takes one read and one change, whatever is to be set.
func TestExpandTakesTwoCommands(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		for _, thin := range []string{"true", "false"} {
			v := e.MustCreate(rig.With(rig.Request("v"+thin, protocol), "thin", thin))
			before := e.Pool.Calls()
			_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 2*rig.GiB, 0))
			rig.Must(t, err)
			if n := e.Pool.Calls() - before; n != 2 {
				t.Errorf("thin=%s: %d calls", thin, n)
			}
		}
	})
}

// A published volume can grow. Later publishes and restarts see the new device size.
func TestExpandWhilePublished(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		e.MustPublish(rig.To(v, rig.NodeA))
		before := e.Targets()
		_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 2*rig.GiB, 0))
		rig.Must(t, err)
		if after := e.Targets(); fmt.Sprint(after) != fmt.Sprint(before) {
			t.Errorf("the target was touched:\n%q\n%q", before, after)
		}
		e.WantOpened(rig.Opening(protocol, rig.NodeA))
		e.MustPublish(rig.To(v, rig.NodeA))
		e.Start()
		e.WantOpened(rig.Opening(protocol, rig.NodeA))
		rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
		e.MustPublish(rig.To(v, rig.NodeB))
		e.WantOpened(rig.Opening(protocol, rig.NodeB))
	})
}

func TestThickVolumeStaysReserved(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.With(rig.Request("v", protocol), "thin", "false"))
		wantReserved(e, protocol, rig.GiB)
		rig.Must(t, e.Pool.Write(rig.Parent+"/v", rig.GiB/4))
		_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 3*rig.GiB, 0))
		rig.Must(t, err)
		wantSize(e, protocol, 3*rig.GiB)
		wantReserved(e, protocol, 3*rig.GiB)
	})
}

func TestThinVolumeReservesNothing(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 1000*rig.GiB, 0))
		rig.Must(t, err)
		wantSize(e, protocol, 1000*rig.GiB)
		if n := number(e, "v", "refreservation"); n != 0 {
			t.Errorf("%d bytes are reserved", n)
		}
	})
}

// A thick volume is unchanged if the pool lacks the space to expand it.
func TestExpandWithoutRoom(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.With(rig.Request("v", protocol), "thin", "false"))
		var changes int
		e.Pool.Observe(func(c fakezfs.Call) {
			if c.Verb == "set" {
				changes++
			}
		})
		_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 64*rig.GiB, 0))
		rig.WantKind(t, err, fault.Range, "tank/v", rig.Parent)
		if changes > 0 {
			t.Errorf("%d changes before the space was known", changes)
		}
		wantSize(e, protocol, rig.GiB)
		wantReserved(e, protocol, rig.GiB)
	})
}

// If only ZFS detects the lack of space, the partial change is rolled back.
func TestExpandThatZFSRefuses(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.With(rig.Request("v", protocol), "thin", "false"))
		rig.Must(t, e.Pool.Put(rig.Parent, "refquota", strconv.FormatInt(rig.GiB, 10))) // disables the driver's own space check
		_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 64*rig.GiB, 0))
		rig.WantKind(t, err, fault.Range)
		wantSize(e, protocol, rig.GiB)
		wantReserved(e, protocol, rig.GiB)
	})
}

// A retry completes an expansion that set only the size, or rolls it back if space is
// lacking.
func TestExpandAfterAHalfSetSize(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.With(rig.Request("v", protocol), "thin", "false"))
		halfExpand(e, protocol, 3*rig.GiB)
		bytes, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 3*rig.GiB, 3*rig.GiB))
		rig.Must(t, err)
		if bytes != 3*rig.GiB {
			t.Errorf("%d bytes", bytes)
		}
		wantSize(e, protocol, 3*rig.GiB)
		wantReserved(e, protocol, 3*rig.GiB)
	})
	e := rig.New(t)
	v := e.MustCreate(rig.With(rig.Request("v", volume.NFS), "thin", "false"))
	halfExpand(e, volume.NFS, 64*rig.GiB)
	rig.Must(t, e.Pool.Put(rig.Parent, "refquota", strconv.FormatInt(rig.GiB, 10)))
	_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 64*rig.GiB, 0))
	rig.WantKind(t, err, fault.Range)
	wantSize(e, volume.NFS, rig.GiB)
	wantReserved(e, volume.NFS, rig.GiB)
}

// halfExpand sets a size without its reservation, as a kill or a power loss
// inside `zfs set` does.
func halfExpand(e *rig.Env, protocol string, bytes int64) {
	e.T.Helper()
	if protocol == volume.NFS {
		rig.Must(e.T, e.Pool.Put(rig.Parent+"/v", "refquota", strconv.FormatInt(bytes, 10)))
		return
	}
	reserved := strconv.FormatInt(number(e, "v", "refreservation"), 10)
	rig.Must(e.T, e.ZFS().SetAll(e.T.Context(), rig.Parent+"/v", []zfs.Setting{{Name: "volsize", Value: strconv.FormatInt(bytes, 10)}}))
	rig.Must(e.T, e.Pool.Put(rig.Parent+"/v", "refreservation", reserved))
}
