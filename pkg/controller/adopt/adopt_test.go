package adopt_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// makeHome creates an unmounted filesystem that contains a file.
func makeHome(e *rig.Env, name string, properties ...zfs.Setting) {
	e.T.Helper()
	rig.Must(e.T, e.Pool.Make(name, properties...))
	rig.Must(e.T, os.WriteFile(filepath.Join(e.Pool.Content(name), "file"), []byte("kept"), 0o600))
	rig.Must(e.T, e.Pool.UnmountByHand(name))
}

// makeDisk makes a zvol with a filesystem and data.
func makeDisk(e *rig.Env, name, fsType string) {
	e.T.Helper()
	rig.Must(e.T, e.ZFS().Create(e.T.Context(), zfs.Spec{Name: name, VolumeBytes: 64 << 20, Thin: true,
		Properties: []zfs.Setting{{Name: "volblocksize", Value: "8192"}}}))
	if fsType != "" {
		d := e.Disk("/dev/zvol/" + name)
		d.Format(fsType)
		d.Write([]byte("kept"))
		rig.Must(e.T, e.Pool.Write(name, 1<<20))
	}
}

// A running daemon can use an adopted volume immediately, with its data intact.
func TestAdoptedVolumeIsUsable(t *testing.T) {
	for _, at := range []string{"tank/home/old", rig.Parent + "/old", rig.Parent + "/new"} {
		for _, protocol := range []string{volume.NFS, volume.ISCSI} {
			e := rig.New(t)
			if strings.HasPrefix(at, "tank/home/") {
				rig.Must(t, e.Pool.Make("tank/home", zfs.Setting{Name: "sharenfs", Value: "on"}))
			}
			if protocol == volume.NFS {
				makeHome(e, at, zfs.Setting{Name: "refquota", Value: "67108864"})
			} else {
				makeDisk(e, at, "ext4")
			}
			v, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: at, Protocol: protocol, Name: "new"})
			rig.Must(t, err)
			if v.ID != "tank/new" || v.CapacityBytes != 64<<20 || v.Context["protocol"] != protocol {
				t.Errorf("%+v", v)
			}
			e.MustPublish(rig.To(v, rig.NodeA)) // the daemon has listed nothing since
			if protocol == volume.NFS {
				if b, err := os.ReadFile(filepath.Join(e.Dir(rig.Parent+"/new"), "file")); err != nil || string(b) != "kept" {
					t.Errorf("%q, %v", b, err)
				}
				d, err := e.Pool.Get(t.Context(), rig.Parent+"/new")
				rig.Must(t, err)
				for property, want := range map[string]string{"setuid": "off", "devices": "off", "sharenfs": "off", "canmount": "on"} {
					if have, _ := d.Value(property); have != want {
						t.Errorf("%s is %q", property, have)
					}
				}
			} else if d := e.Disk("/dev/zvol/" + rig.Parent + "/new"); d.FSType() != "ext4" || string(d.Data()) != "kept" {
				t.Errorf("it holds %s %q", d.FSType(), d.Data())
			}
			e.WantHealth(v.ID)
			rig.Must(t, e.Reconcile(t.Context()))
			e.WantOrphans()
			e.MustSnapshot("s", v.ID)
			bytes, _, err := e.Expand(t.Context(), provision.ExpandRequest{VolumeID: v.ID, Size: volume.Range{RequiredBytes: 128 << 20}})
			rig.Must(t, err)
			if bytes != 128<<20 {
				t.Errorf("%d bytes", bytes)
			}
			_, err = e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: rig.Parent + "/new", Protocol: protocol})
			rig.WantKind(t, err, fault.Exists, "a volume already")
			rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
			rig.Must(t, e.DeleteSnapshot(t.Context(), v.ID+"@s"))
			rig.Must(t, e.Delete(t.Context(), v.ID))
			e.WantDatasets()
		}
	}
}

// CreateVolume with the name of an adopted volume is compared with that volume.
func TestAdoptedVolumeTakesItsName(t *testing.T) {
	e := rig.New(t)
	makeDisk(e, "tank/v", "ext3")
	v, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/v", Protocol: volume.ISCSI, FSType: "ext3"})
	rig.Must(t, err)
	if v.ID != "tank/v" || v.Context["fsType"] != "ext3" {
		t.Errorf("%+v", v)
	}
	_, err = e.Create(t.Context(), rig.Request("v", volume.ISCSI))
	rig.WantKind(t, err, fault.Exists, "different request")
	r := rig.With(rig.With(rig.Request("v", volume.ISCSI), "fsType", "ext3"), "zfs.volblocksize", "8K")
	r.Size = volume.Range{RequiredBytes: 64 << 20}
	if again := e.MustCreate(r); again.ID != v.ID {
		t.Errorf("%+v", again)
	}
	_, err = e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/none", Protocol: volume.ISCSI})
	rig.WantKind(t, err, fault.NotFound)
}

// A refused adoption changes no property.
func TestAdoptRefuses(t *testing.T) {
	nfs := func(dataset string) adopt.Request {
		return adopt.Request{Dataset: dataset, Protocol: volume.NFS}
	}
	iscsi := func(dataset string) adopt.Request {
		return adopt.Request{Dataset: dataset, Protocol: volume.ISCSI}
	}
	sized := func(r adopt.Request, bytes int64) adopt.Request { r.SizeBytes = bytes; return r }
	typed := func(r adopt.Request, fsType string) adopt.Request { r.FSType = fsType; return r }
	named := func(r adopt.Request, name string) adopt.Request { r.Name = name; return r }
	for name, c := range map[string]struct {
		prepare func(e *rig.Env)
		request adopt.Request
		kind    error
		words   string
	}{
		"mounted": {func(e *rig.Env) { rig.Must(t, e.Pool.Make("tank/m")) }, nfs("tank/m"), fault.Precondition, "zfs unmount"},
		"exported": {func(e *rig.Env) {
			rig.Must(t, e.Pool.Make("tank/m"))
			rig.Must(t, e.ForeignExport(e.Dir("tank/m"), "192.0.2.99"))
		}, nfs("tank/m"), fault.Precondition, "192.0.2.99:"},
		"children": {func(e *rig.Env) { makeHome(e, "tank/m"); rig.Must(t, e.Pool.Bare("tank/m/z", 1<<20)) }, nfs("tank/m"), fault.Precondition, "tank/m/z"},
		"taken":    {func(e *rig.Env) { makeHome(e, "tank/m"); e.MustCreate(rig.Request("m", volume.NFS)) }, nfs("tank/m"), fault.Exists, "--name"},
		"locked": {func(e *rig.Env) {
			makeHome(e, "tank/m")
			rig.Must(t, e.Pool.Encrypt("tank/m"))
			rig.Must(t, e.Pool.LockKey("tank/m"))
		}, nfs("tank/m"), fault.Precondition, "load-key"},
		"read-only": {func(e *rig.Env) { makeHome(e, "tank/m", zfs.Setting{Name: "readonly", Value: "on"}) }, nfs("tank/m"), fault.Precondition, "readonly=off"},
		"same path": {func(e *rig.Env) {
			rig.Must(t, e.Pool.Make("tank/n"))
			makeHome(e, "tank/m", zfs.Setting{Name: "mountpoint", Value: e.Dir("tank/x")})
			rig.Must(t, e.Pool.Put("tank/m", "mountpoint", e.Dir("tank/n")))
		}, nfs("tank/m"), fault.Precondition, "zfs inherit mountpoint"},
		"odd path":  {func(e *rig.Env) { makeHome(e, "tank/m"); rig.Must(t, e.Pool.Put("tank/m", "mountpoint", "/my data")) }, nfs("tank/m"), fault.Precondition, "zfs inherit mountpoint"},
		"small":     {func(e *rig.Env) { makeHome(e, "tank/m"); rig.Must(t, e.Pool.Write("tank/m", 5<<20)) }, sized(nfs("tank/m"), 4<<20), fault.Range, "--size"},
		"tiny":      {func(e *rig.Env) { makeHome(e, "tank/m") }, sized(nfs("tank/m"), 1<<19), fault.Range, "1Mi"},
		"wrong one": {func(e *rig.Env) { makeHome(e, "tank/m") }, iscsi("tank/m"), fault.Precondition, "filesystem"},
		"zvol":      {func(e *rig.Env) { makeDisk(e, "tank/m", "ext4") }, nfs("tank/m"), fault.Precondition, "volume"},
		"blank":     {func(e *rig.Env) { makeDisk(e, "tank/m", "") }, iscsi("tank/m"), fault.Precondition, "--block"},
		"btrfs":     {func(e *rig.Env) { makeDisk(e, "tank/m", "btrfs") }, iscsi("tank/m"), fault.Precondition, "--block"},
		"other fs":  {func(e *rig.Env) { makeDisk(e, "tank/m", "ext4") }, typed(iscsi("tank/m"), "xfs"), fault.Precondition, "ext4"},
		"resized":   {func(e *rig.Env) { makeDisk(e, "tank/m", "ext4") }, sized(iscsi("tank/m"), 1<<30), fault.Invalid, "expand"},
		"no device": {func(e *rig.Env) { rig.Must(t, e.Pool.Bare("tank/m", 1<<20)) }, iscsi("tank/m"), fault.Precondition, "volmode"},
		"parent":    {func(*rig.Env) {}, nfs(rig.Parent), fault.Precondition, "parent"},
		"above":     {func(*rig.Env) {}, nfs("tank"), fault.Invalid, "filesystem or zvol"},
		"no pool":   {func(*rig.Env) {}, nfs("other/m"), fault.Precondition, "zfs send"},
		"hidden":    {func(e *rig.Env) { rig.Must(t, e.Pool.Make(rig.Parent+"/.tombstones/m")) }, nfs(rig.Parent + "/.tombstones/m"), fault.Precondition, "driver"},
		"snapshot":  {func(*rig.Env) {}, nfs("tank/m@s"), fault.Invalid, "filesystem or zvol"},
		"protocol":  {func(*rig.Env) {}, adopt.Request{Dataset: "tank/m", Protocol: "smb"}, fault.Invalid, "iscsi, nfs"},
		"volume":    {func(e *rig.Env) { e.MustCreate(rig.Request("m", volume.NFS)) }, named(nfs(rig.Parent+"/m"), "n"), fault.Exists, "already"},
		"in use": {func(e *rig.Env) {
			e.MustPublish(rig.To(e.MustCreate(rig.Request("m", volume.ISCSI)), rig.NodeA))
			for _, p := range []string{"tarn:name", "tarn:uuid"} {
				rig.Must(t, e.Pool.Inherit(t.Context(), rig.Parent+"/m", p))
			}
		}, iscsi(rig.Parent + "/m"), fault.Precondition, "backstore"},
	} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t)
			c.prepare(e)
			before := marked(e, "tank/m")
			names := e.Pool.Names()
			_, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), c.request)
			rig.WantKind(t, err, c.kind, c.words)
			if !slices.Equal(before, marked(e, "tank/m")) || !slices.Equal(names, e.Pool.Names()) {
				t.Errorf("it was %q and is %q", before, marked(e, "tank/m"))
			}
		})
	}
}

// ZFS refuses the rename, when everything else has been set.
func TestAdoptIsUndoneWhereTheRenameIsRefused(t *testing.T) {
	e := rig.New(t)
	makeHome(e, "tank/m")
	rig.Must(t, e.Pool.Put("tank/m", "mountpoint", "legacy"))
	e.MustCreate(rig.Request("full", volume.NFS))
	rig.Must(t, e.Pool.Put(rig.Parent, "quota", "8388608"))
	if err := e.Pool.Write(rig.Parent+"/full", 16<<20); err == nil {
		t.Fatal("16 MiB went into 8 MiB")
	}
	_, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/m", Protocol: volume.NFS, SizeBytes: 4 << 20})
	rig.WantKind(t, err, fault.Exhausted)
	if strings.Contains(err.Error(), "cannot restore the previous properties") {
		t.Error(err)
	}
	d, err := e.Pool.Get(t.Context(), "tank/m")
	rig.Must(t, err)
	for property, want := range map[string]string{"mountpoint": "legacy", "refquota": "0", "canmount": "on"} {
		if got, _ := d.Value(property); got != want {
			t.Errorf("%s is %q", property, got)
		}
	}
	if _, marked := d.Own("tarn:uuid"); marked {
		t.Error("it has marks of a volume")
	}
}

// marked returns a dataset's own properties, or nil if it does not exist.
func marked(e *rig.Env, name string) []string {
	d, err := e.Pool.Get(e.T.Context(), name)
	if err != nil {
		return nil
	}
	list := []string{}
	for _, property := range d.OwnPropertyNames("") {
		value, _ := d.Own(property)
		list = append(list, property+"="+value)
	}
	slices.Sort(list)
	return list
}

// An interruption at any step leaves either the original dataset or a complete volume, and a
// retry succeeds. A refusal at any step changes nothing.
func TestAdoptInterruptedAtEachStep(t *testing.T) {
	for _, at := range []string{"tank/old", rig.Parent + "/v"} {
		for _, protocol := range []string{volume.NFS, volume.ISCSI} {
			for step := 0; ; step++ {
				e := rig.New(t)
				if protocol == volume.NFS {
					makeHome(e, at)
					rig.Must(t, e.Pool.Put(at, "mountpoint", "none"))
					rig.Must(t, e.Pool.Put(at, "tarn:node.worker-9", "{"))
				} else {
					makeDisk(e, at, "ext4")
				}
				r := adopt.Request{Dataset: at, Protocol: protocol, Name: "v"}
				e.Pool.CutAfter(step, errors.New("killed"))
				_, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), r)
				e.Pool.Heal()
				if err == nil {
					if step < 2 {
						t.Errorf("%s %s: only %d steps", at, protocol, step)
					}
					break
				}
				list, err := e.PassiveService().Observer().Inventory(t.Context())
				rig.Must(t, err)
				if len(list) > 0 {
					// The adoption is complete. Only the final read was interrupted.
					if list[0].ID != "tank/v" || len(list[0].Conditions) > 0 {
						t.Errorf("%s %s, step %d: half a volume: %+v", at, protocol, step, list)
					}
					e.MustPublish(rig.To(volume.Volume{ID: "tank/v"}, rig.NodeA))
					_, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), r)
					if err == nil || !strings.Contains(err.Error(), "tarn volumes") {
						t.Errorf("%s %s: again: %v", at, protocol, err)
					}
					continue
				}
				if _, err := e.Create(t.Context(), rig.Request("v", protocol)); at == rig.Parent+"/v" && !errors.Is(err, fault.Exists) {
					t.Errorf("step %d: CreateVolume of its name: %v", step, err)
				} else if err == nil {
					rig.Must(t, e.Delete(t.Context(), "tank/v"))
				}
				v, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), r)
				rig.Must(t, err)
				e.MustPublish(rig.To(v, rig.NodeA))
				e.WantHealth(v.ID)
			}
		}
	}
}

// A filesystem without a refquota keeps its room to grow. A block volume keeps its size.
func TestAdoptedSizes(t *testing.T) {
	e := rig.New(t)
	makeHome(e, "tank/free")
	v, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/free", Protocol: volume.NFS})
	rig.Must(t, err)
	d, err := e.Pool.Get(t.Context(), rig.Parent+"/free")
	rig.Must(t, err)
	if have, _ := d.Own("refquota"); v.CapacityBytes < 60<<30 || have != strconv.FormatInt(v.CapacityBytes, 10) {
		t.Errorf("%+v, refquota %s", v, have)
	}
	makeDisk(e, "tank/raw", "")
	v, err = e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/raw", Protocol: volume.ISCSI, Block: true})
	rig.Must(t, err)
	p := rig.To(v, rig.NodeA)
	p.Capability = rig.AsBlock(volume.SingleNodeWriter)
	e.MustPublish(p)
}

func TestAdoptOfAPath(t *testing.T) {
	e := rig.New(t)
	adopt := func(typed, protocol string) error {
		_, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: typed, Protocol: protocol})
		return err
	}
	makeHome(e, "tank/data")
	for _, path := range []string{"/tank/data", "./data", "/dev/zd0", "/"} {
		rig.WantKind(t, adopt(path, volume.NFS), fault.Invalid, "is a path", "zfs list", "such as tank/data")
	}
	rig.Must(t, e.Pool.Make("tank/mounted"))
	rig.WantKind(t, adopt(e.Dir("tank/mounted")+"/", volume.NFS), fault.Invalid, `give "tank/mounted"`)
	rig.WantKind(t, adopt("tnak/data", volume.NFS), fault.Precondition, "check the dataset name")
	makeDisk(e, "tank/disk", "ext4")
	rig.Must(t, adopt("tank/data/", volume.NFS))
	rig.Must(t, adopt("/dev/zvol/tank/disk", volume.ISCSI))
	e.WantDatasets("data", "disk")
}
