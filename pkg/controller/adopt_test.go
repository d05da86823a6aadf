package controller_test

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
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// home creates an unmounted filesystem that contains a file.
func (e *env) home(name string, properties ...zfs.Setting) {
	e.t.Helper()
	must(e.t, e.Pool.Make(name, properties...))
	must(e.t, os.WriteFile(filepath.Join(e.Pool.Content(name), "file"), []byte("kept"), 0o600))
	must(e.t, e.Pool.UnmountByHand(name))
}

// disk makes a zvol with a filesystem and data.
func (e *env) disk(name, fsType string) {
	e.t.Helper()
	must(e.t, e.ZFS().Create(e.t.Context(), zfs.Spec{Name: name, VolumeBytes: 64 << 20, Thin: true,
		Properties: []zfs.Setting{{Name: "volblocksize", Value: "8192"}}}))
	if fsType != "" {
		d := e.Disk("/dev/zvol/" + name)
		d.Format(fsType)
		d.Write([]byte("kept"))
		must(e.t, e.Pool.Write(name, 1<<20))
	}
}

// A running daemon can use an adopted volume immediately, with its data intact.
func TestAdoptedVolumeIsUsable(t *testing.T) {
	for _, at := range []string{"tank/home/old", parent + "/old", parent + "/new"} {
		for _, protocol := range []string{volume.NFS, volume.ISCSI} {
			e := newEnv(t)
			if strings.HasPrefix(at, "tank/home/") {
				must(t, e.Pool.Make("tank/home", zfs.Setting{Name: "sharenfs", Value: "on"}))
			}
			if protocol == volume.NFS {
				e.home(at, zfs.Setting{Name: "refquota", Value: "67108864"})
			} else {
				e.disk(at, "ext4")
			}
			v, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: at, Protocol: protocol, Name: "new"})
			must(t, err)
			if v.ID != "tank/new" || v.CapacityBytes != 64<<20 || v.Context["protocol"] != protocol {
				t.Errorf("%+v", v)
			}
			e.publish(to(v, nodeA)) // the daemon has listed nothing since
			if protocol == volume.NFS {
				if b, err := os.ReadFile(filepath.Join(e.Dir(parent+"/new"), "file")); err != nil || string(b) != "kept" {
					t.Errorf("%q, %v", b, err)
				}
				d, err := e.Pool.Get(t.Context(), parent+"/new")
				must(t, err)
				for property, want := range map[string]string{"setuid": "off", "devices": "off", "sharenfs": "off", "canmount": "on"} {
					if have, _ := d.Value(property); have != want {
						t.Errorf("%s is %q", property, have)
					}
				}
			} else if d := e.Disk("/dev/zvol/" + parent + "/new"); d.FSType() != "ext4" || string(d.Data()) != "kept" {
				t.Errorf("it holds %s %q", d.FSType(), d.Data())
			}
			e.wantHealth(v.ID)
			must(t, e.Reconcile(t.Context()))
			e.wantOrphans()
			e.snapshot("s", v.ID)
			bytes, _, err := e.Expand(t.Context(), provision.ExpandRequest{VolumeID: v.ID, Size: volume.Range{RequiredBytes: 128 << 20}})
			must(t, err)
			if bytes != 128<<20 {
				t.Errorf("%d bytes", bytes)
			}
			_, err = e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: parent + "/new", Protocol: protocol})
			wantKind(t, err, fault.Exists, "a volume already")
			must(t, e.Unpublish(t.Context(), v.ID, nodeA))
			must(t, e.DeleteSnapshot(t.Context(), v.ID+"@s"))
			must(t, e.Delete(t.Context(), v.ID))
			e.wantDatasets()
		}
	}
}

// CreateVolume with the name of an adopted volume is compared with that volume.
func TestAdoptedVolumeTakesItsName(t *testing.T) {
	e := newEnv(t)
	e.disk("tank/v", "ext3")
	v, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/v", Protocol: volume.ISCSI, FSType: "ext3"})
	must(t, err)
	if v.ID != "tank/v" || v.Context["fsType"] != "ext3" {
		t.Errorf("%+v", v)
	}
	_, err = e.Create(t.Context(), request("v", volume.ISCSI))
	wantKind(t, err, fault.Exists, "different request")
	r := with(with(request("v", volume.ISCSI), "fsType", "ext3"), "zfs.volblocksize", "8K")
	r.Size = volume.Range{RequiredBytes: 64 << 20}
	if again := e.create(r); again.ID != v.ID {
		t.Errorf("%+v", again)
	}
	_, err = e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/none", Protocol: volume.ISCSI})
	wantKind(t, err, fault.NotFound)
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
		prepare func(e *env)
		request adopt.Request
		kind    error
		words   string
	}{
		"mounted":   {func(e *env) { must(t, e.Pool.Make("tank/m")) }, nfs("tank/m"), fault.Precondition, "zfs unmount"},
		"exported":  {func(e *env) { must(t, e.Pool.Make("tank/m")); must(t, e.ForeignExport(e.Dir("tank/m"), "192.0.2.99")) }, nfs("tank/m"), fault.Precondition, "192.0.2.99:"},
		"children":  {func(e *env) { e.home("tank/m"); must(t, e.Pool.Bare("tank/m/z", 1<<20)) }, nfs("tank/m"), fault.Precondition, "tank/m/z"},
		"taken":     {func(e *env) { e.home("tank/m"); e.create(request("m", volume.NFS)) }, nfs("tank/m"), fault.Exists, "--name"},
		"locked":    {func(e *env) { e.home("tank/m"); must(t, e.Pool.Encrypt("tank/m")); must(t, e.Pool.LockKey("tank/m")) }, nfs("tank/m"), fault.Precondition, "load-key"},
		"read-only": {func(e *env) { e.home("tank/m", zfs.Setting{Name: "readonly", Value: "on"}) }, nfs("tank/m"), fault.Precondition, "readonly=off"},
		"same path": {func(e *env) {
			must(t, e.Pool.Make("tank/n"))
			e.home("tank/m", zfs.Setting{Name: "mountpoint", Value: e.Dir("tank/x")})
			must(t, e.Pool.Put("tank/m", "mountpoint", e.Dir("tank/n")))
		}, nfs("tank/m"), fault.Precondition, "zfs inherit mountpoint"},
		"odd path":  {func(e *env) { e.home("tank/m"); must(t, e.Pool.Put("tank/m", "mountpoint", "/my data")) }, nfs("tank/m"), fault.Precondition, "zfs inherit mountpoint"},
		"small":     {func(e *env) { e.home("tank/m"); must(t, e.Pool.Write("tank/m", 5<<20)) }, sized(nfs("tank/m"), 4<<20), fault.Range, "--size"},
		"tiny":      {func(e *env) { e.home("tank/m") }, sized(nfs("tank/m"), 1<<19), fault.Range, "1Mi"},
		"wrong one": {func(e *env) { e.home("tank/m") }, iscsi("tank/m"), fault.Precondition, "filesystem"},
		"zvol":      {func(e *env) { e.disk("tank/m", "ext4") }, nfs("tank/m"), fault.Precondition, "volume"},
		"blank":     {func(e *env) { e.disk("tank/m", "") }, iscsi("tank/m"), fault.Precondition, "--block"},
		"btrfs":     {func(e *env) { e.disk("tank/m", "btrfs") }, iscsi("tank/m"), fault.Precondition, "--block"},
		"other fs":  {func(e *env) { e.disk("tank/m", "ext4") }, typed(iscsi("tank/m"), "xfs"), fault.Precondition, "ext4"},
		"resized":   {func(e *env) { e.disk("tank/m", "ext4") }, sized(iscsi("tank/m"), 1<<30), fault.Invalid, "expand"},
		"no device": {func(e *env) { must(t, e.Pool.Bare("tank/m", 1<<20)) }, iscsi("tank/m"), fault.Precondition, "volmode"},
		"parent":    {func(*env) {}, nfs(parent), fault.Precondition, "parent"},
		"above":     {func(*env) {}, nfs("tank"), fault.Invalid, "filesystem or zvol"},
		"no pool":   {func(*env) {}, nfs("other/m"), fault.Precondition, "zfs send"},
		"hidden":    {func(e *env) { must(t, e.Pool.Make(parent+"/.tombstones/m")) }, nfs(parent + "/.tombstones/m"), fault.Precondition, "driver"},
		"snapshot":  {func(*env) {}, nfs("tank/m@s"), fault.Invalid, "filesystem or zvol"},
		"protocol":  {func(*env) {}, adopt.Request{Dataset: "tank/m", Protocol: "smb"}, fault.Invalid, "iscsi, nfs"},
		"volume":    {func(e *env) { e.create(request("m", volume.NFS)) }, named(nfs(parent+"/m"), "n"), fault.Exists, "already"},
		"in use": {func(e *env) {
			e.publish(to(e.create(request("m", volume.ISCSI)), nodeA))
			for _, p := range []string{"tarn:name", "tarn:uuid"} {
				must(t, e.Pool.Inherit(t.Context(), parent+"/m", p))
			}
		}, iscsi(parent + "/m"), fault.Precondition, "backstore"},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t)
			c.prepare(e)
			before := e.marked("tank/m")
			names := e.Pool.Names()
			_, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), c.request)
			wantKind(t, err, c.kind, c.words)
			if !slices.Equal(before, e.marked("tank/m")) || !slices.Equal(names, e.Pool.Names()) {
				t.Errorf("it was %q and is %q", before, e.marked("tank/m"))
			}
		})
	}
}

// ZFS refuses the rename, when everything else has been set.
func TestAdoptIsUndoneWhereTheRenameIsRefused(t *testing.T) {
	e := newEnv(t)
	e.home("tank/m")
	must(t, e.Pool.Put("tank/m", "mountpoint", "legacy"))
	e.create(request("full", volume.NFS))
	must(t, e.Pool.Put(parent, "quota", "8388608"))
	if err := e.Pool.Write(parent+"/full", 16<<20); err == nil {
		t.Fatal("16 MiB went into 8 MiB")
	}
	_, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/m", Protocol: volume.NFS, SizeBytes: 4 << 20})
	wantKind(t, err, fault.Exhausted)
	if strings.Contains(err.Error(), "cannot restore the previous properties") {
		t.Error(err)
	}
	d, err := e.Pool.Get(t.Context(), "tank/m")
	must(t, err)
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
func (e *env) marked(name string) []string {
	d, err := e.Pool.Get(e.t.Context(), name)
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
	for _, at := range []string{"tank/old", parent + "/v"} {
		for _, protocol := range []string{volume.NFS, volume.ISCSI} {
			for step := 0; ; step++ {
				e := newEnv(t)
				if protocol == volume.NFS {
					e.home(at)
					must(t, e.Pool.Put(at, "mountpoint", "none"))
					must(t, e.Pool.Put(at, "tarn:node.worker-9", "{"))
				} else {
					e.disk(at, "ext4")
				}
				r := adopt.Request{Dataset: at, Protocol: protocol, Name: "v"}
				e.Pool.CutAfter(step, errors.New("killed"))
				_, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), r)
				e.Pool.Heal()
				if err == nil {
					if step < 2 {
						t.Errorf("%s %s: only %d steps", at, protocol, step)
					}
					break
				}
				list, err := e.look().Observer().Inventory(t.Context())
				must(t, err)
				if len(list) > 0 {
					// The adoption is complete. Only the final read was interrupted.
					if list[0].ID != "tank/v" || len(list[0].Conditions) > 0 {
						t.Errorf("%s %s, step %d: half a volume: %+v", at, protocol, step, list)
					}
					e.publish(to(volume.Volume{ID: "tank/v"}, nodeA))
					_, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), r)
					if err == nil || !strings.Contains(err.Error(), "tarn volumes") {
						t.Errorf("%s %s: again: %v", at, protocol, err)
					}
					continue
				}
				if _, err := e.Create(t.Context(), request("v", protocol)); at == parent+"/v" && !errors.Is(err, fault.Exists) {
					t.Errorf("step %d: CreateVolume of its name: %v", step, err)
				} else if err == nil {
					must(t, e.Delete(t.Context(), "tank/v"))
				}
				v, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), r)
				must(t, err)
				e.publish(to(v, nodeA))
				e.wantHealth(v.ID)
			}
		}
	}
}

// A filesystem without a refquota keeps its room to grow. A block volume keeps its size.
func TestAdoptedSizes(t *testing.T) {
	e := newEnv(t)
	e.home("tank/free")
	v, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/free", Protocol: volume.NFS})
	must(t, err)
	d, err := e.Pool.Get(t.Context(), parent+"/free")
	must(t, err)
	if have, _ := d.Own("refquota"); v.CapacityBytes < 60<<30 || have != strconv.FormatInt(v.CapacityBytes, 10) {
		t.Errorf("%+v, refquota %s", v, have)
	}
	e.disk("tank/raw", "")
	v, err = e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/raw", Protocol: volume.ISCSI, Block: true})
	must(t, err)
	p := to(v, nodeA)
	p.Capability = asBlock(volume.SingleNodeWriter)
	e.publish(p)
}
