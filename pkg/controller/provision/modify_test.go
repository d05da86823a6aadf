package provision_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// halfway sets properties up to a given one and then fails, as `zfs set` can.
type halfway struct {
	pool.ZFS
	at    *string
	cause error
}

func (h halfway) SetAll(ctx context.Context, name string, list []zfs.Setting) error {
	for k, s := range list {
		if s.Name == *h.at {
			*h.at = ""
			return errors.Join(h.ZFS.SetAll(ctx, name, list[:k]), h.cause)
		}
	}
	return h.ZFS.SetAll(ctx, name, list)
}

func wantOwn(e *rig.Env, component string, want map[string]string, names ...string) {
	e.T.Helper()
	if diff := cmp.Diff(want, e.OwnProperties(component, names...)); diff != "" {
		e.T.Errorf("properties of %s differ (-want +got)\n%s", component, diff)
	}
}

func TestModify(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.With(rig.Request("v", protocol), "zfs.compression", "lz4"))
		e.MustPublish(rig.To(v, rig.NodeA))
		change := map[string]string{"zfs.compression": "zstd", "zfs.sync": "always"}
		rig.Must(t, e.Modify(t.Context(), v.ID, change))
		want := map[string]string{"compression": "zstd", "sync": "always"}
		wantOwn(e, "v", want, "compression", "sync", "logbias")
		calls := e.Pool.Calls()
		rig.Must(t, e.Modify(t.Context(), v.ID, change))
		if n := e.Pool.Calls() - calls; n != 1 {
			t.Errorf("%d calls to find that nothing is to do", n)
		}
		// Other parameters keep their values.
		rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{"zfs.logbias": "throughput"}))
		want["logbias"] = "throughput"
		wantOwn(e, "v", want, "compression", "sync", "logbias")
		e.WantOpened(rig.Opening(protocol, rig.NodeA))
		// The request that made the volume still finds it, and changes nothing.
		e.MustCreate(rig.With(rig.Request("v", protocol), "zfs.compression", "lz4"))
		wantOwn(e, "v", want, "compression", "sync", "logbias")
	})
}

func TestModifyTakesBlockSizesInAnyForm(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{"zfs.recordsize": "1M", "zfs.atime": "off"}))
	wantOwn(e, "v", map[string]string{"recordsize": "1048576", "atime": "off"}, "recordsize", "atime")
}

// The mount follows the atime property, also where the property was set by a
// call that was interrupted.
func TestModifyRemounts(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	for _, value := range []string{"off", "on", "off"} {
		rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{"zfs.atime": value}))
		if got := e.Pool.Atime(rig.Parent + "/v"); got != (value == "on") {
			t.Errorf("atime=%s: the mount's is %t", value, got)
		}
	}
	rig.Must(t, e.Pool.Put(rig.Parent+"/v", "atime", "on"))
	rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{"zfs.atime": "on"}))
	if !e.Pool.Atime(rig.Parent + "/v") {
		t.Error("the mount does not follow the property")
	}
	rig.Must(t, e.Pool.UnmountByHand(rig.Parent+"/v"))
	rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{"zfs.atime": "off"}))
	e.MustPublish(rig.To(v, rig.NodeA))
	if e.Pool.Atime(rig.Parent + "/v") {
		t.Error("the next mount does not follow the property")
	}
}

func TestModifyImmutableParameters(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		bad := map[string]string{
			"zfs.nonsense": "on", "nonsense": "on", "": "", "compression": "lz4", "pool": "tank", "thin": "true", "protocol": protocol,
			"zfs.volblocksize": "16K", "zfs.xattr": "sa", "zfs.acltype": "posix", "zfs.mountpoint": "/etc", "csi.storage.k8s.io/fstype": "xfs",
		}
		if protocol == volume.ISCSI {
			bad["zfs.recordsize"], bad["zfs.atime"] = "16K", "off"
		}
		for key, value := range bad {
			err := e.Modify(t.Context(), v.ID, map[string]string{"zfs.compression": "zle", key: value})
			rig.WantKind(t, err, fault.Invalid, "zfs.compression", "zfs.sync")
		}
		for key, value := range map[string]string{"zfs.copies": "4", "zfs.sync": "on", "zfs.compression": "a b", "zfs.dedup": "on\nx"} {
			rig.WantKind(t, e.Modify(t.Context(), v.ID, map[string]string{"zfs.checksum": "sha256", key: value}), fault.Invalid, key)
		}
		rig.WantKind(t, e.Modify(t.Context(), v.ID, nil), fault.Invalid, "zfs.compression")
		rig.WantKind(t, e.Modify(t.Context(), "tank/none", map[string]string{"zfs.sync": "always"}), fault.NotFound)
		wantOwn(e, "v", map[string]string{}, "compression", "checksum")
	})
}

// If ZFS refuses a value, the properties set before it get their old values and sources
// back.
func TestModifyIsNeverHalfDone(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		at := ""
		e.Config.ZFS = halfway{e.Config.ZFS, &at, zfs.ErrBadValue}
		e.Start()
		v := e.MustCreate(rig.With(rig.Request("v", protocol), "zfs.compression", "lz4"))
		rig.Must(t, e.Pool.Put(rig.Parent, "logbias", "throughput"))
		names := []string{"compression", "logbias", "primarycache", "sync"}
		at = "sync"
		change := map[string]string{"zfs.compression": "zle", "zfs.logbias": "latency", "zfs.primarycache": "none", "zfs.sync": "always"}
		rig.WantKind(t, e.Modify(t.Context(), v.ID, change), fault.Invalid)
		wantOwn(e, "v", map[string]string{"compression": "lz4"}, names...)
		rig.Must(t, e.Modify(t.Context(), v.ID, change))
		wantOwn(e, "v", map[string]string{"compression": "zle", "logbias": "latency", "primarycache": "none", "sync": "always"}, names...)
	})
}

// Mutable parameters override the others and are not compared on a retry.
func TestCreateWithMutableParameters(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		r := rig.With(rig.Request("v", protocol), "zfs.compression", "lz4")
		r.Mutable = map[string]string{"zfs.compression": "zstd", "zfs.sync": "always"}
		e.MustCreate(r)
		want := map[string]string{"compression": "zstd", "sync": "always"}
		wantOwn(e, "v", want, "compression", "sync")
		for _, m := range []map[string]string{nil, {"zfs.compression": "off"}} {
			r.Mutable = m
			e.MustCreate(r)
			wantOwn(e, "v", want, "compression", "sync")
		}
		r.Mutable = map[string]string{"zfs.xattr": "sa"}
		_, err := e.Create(t.Context(), r)
		rig.WantKind(t, err, fault.Invalid, "zfs.xattr", "zfs.compression")
		r.Name = "w"
		_, err = e.Create(t.Context(), r)
		rig.WantKind(t, err, fault.Invalid)
		e.WantDatasets("v")
	})
}

func TestEveryMutableParameterCanChange(t *testing.T) {
	values := map[string]string{
		"zfs.atime": "off", "zfs.checksum": "sha256", "zfs.compression": "zle", "zfs.copies": "2", "zfs.dedup": "on", "zfs.logbias": "throughput",
		"zfs.primarycache": "metadata", "zfs.recordsize": "16K", "zfs.secondarycache": "none", "zfs.sync": "disabled",
		"snapshots": "daily=7", "backup": "offsite", "backups": "weekly=4", "rebind": "true", "localAccess": "true", "keepDeleted": "30d",
	}
	if got := class.MutableParameters(""); !slices.Equal(got, slices.Sorted(maps.Keys(values))) {
		t.Errorf("mutable are %q", got)
	}
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		for _, key := range class.MutableParameters(protocol) {
			rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{key: values[key]}))
		}
	}, withTargets)
}

func TestOnlyALargerRecordSizeMarksTheVolume(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.With(rig.Request("v", volume.NFS), "zfs.recordsize", "64K"))
	for _, step := range [][2]string{{"64K", ""}, {"16K", ""}, {"32K", "yes"}, {"16K", "yes"}} {
		rig.Must(t, e.Modify(t.Context(), v.ID, map[string]string{"zfs.recordsize": step[0]}))
		if got := e.OwnProperties("v", volume.PropMixedRecords)[volume.PropMixedRecords]; got != step[1] {
			t.Errorf("after %s, the mark is %q", step[0], got)
		}
	}
}
