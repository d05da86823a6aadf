package class_test

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func storedProperty(t *testing.T, e *rig.Env, name, property string) string {
	t.Helper()
	d, err := e.ZFS().Get(t.Context(), rig.Parent+"/"+name)
	rig.Must(t, err)
	value, _ := d.Own(property)
	return value
}

func TestSpellingsAreStoredCanonically(t *testing.T) {
	for _, c := range []struct{ protocol, typedKey, typed, key, value string }{
		{"nfs", "protocol", " NFS ", "protocol", "nfs"},
		{"nfs", "Pool", "Tank", "pool", "tank"},
		{"iscsi", "fstype", "XFS", "fsType", "xfs"},
		{"nfs", "thin", "No", "thin", "false"},
		{"nfs", "clone_mode", "Full", "cloneMode", "full"},
		{"nfs", "squash", "root_squash", "squash", "root"},
		{"nfs", "mode", "0o775", "mode", "775"},
		{"nfs", "uid", "1000\n", "uid", "1000"},
		{"nfs", "mountOptions", "hard , noatime\n", "mountOptions", "hard,noatime"},
		{"nfs", "zfs.compression", "LZ4", "zfs.compression", "lz4"},
		{"nfs", "zfs.atime", "false", "zfs.atime", "off"},
		{"nfs", "zfs.dedup", "SHA256, verify", "zfs.dedup", "sha256,verify"},
		{"nfs", "zfs.recordSize", "128KiB", "zfs.recordsize", "131072"},
	} {
		t.Run(c.key, func(t *testing.T) {
			e := rig.New(t)
			typed := rig.With(rig.Request("v", c.protocol), c.typedKey, c.typed)
			e.MustCreate(typed)
			e.MustCreate(rig.With(rig.Request("v", c.protocol), c.key, c.value))
			if stored := storedProperty(t, e, "v", "tarn:request"); !strings.Contains(stored, `"`+c.key+`":"`+c.value+`"`) {
				t.Errorf("stored %s", stored)
			}
			_, _, _, err := e.Capacity(t.Context(), typed.Parameters, nil)
			rig.Must(t, err)
		})
	}
}

func TestSpellingsOfOneKeyMustAgree(t *testing.T) {
	_, err := rig.New(t).Create(t.Context(), rig.With(rig.With(rig.Request("v", "iscsi"), "fstype", "xfs"), "fsType", "ext4"))
	rig.WantKind(t, err, fault.Invalid, `"fsType" and "fstype"`)
}

func TestPropertyErrorsShowNoPattern(t *testing.T) {
	e := rig.New(t)
	for _, key := range class.KnownParameters() {
		if !strings.HasPrefix(key, "zfs.") {
			continue
		}
		if _, err := e.Create(t.Context(), rig.With(rig.Request("v", "nfs"), key, "best")); err == nil || strings.ContainsAny(err.Error(), "|[?") {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestWrongMountOptionsAreRefusedAtCreation(t *testing.T) {
	e := rig.New(t)
	for options, advice := range map[string]string{"hard soft": "commas", "bind": "leave it out", "-o hard": "without -o"} {
		flags := rig.Request("v", "nfs")
		flags.Capabilities[0].MountFlags = []string{options}
		for _, r := range []provision.CreateRequest{flags, rig.With(rig.Request("v", "nfs"), "mountOptions", options)} {
			_, err := e.Create(t.Context(), r)
			rig.WantKind(t, err, fault.Invalid, "mountOptions", advice)
			e.WantDatasets()
		}
	}
}

func TestMountOptionsOfEarlierVersionsStillOpen(t *testing.T) {
	for _, old := range []string{"hard , noatime", "hard,,", " ", "hard soft", "bind"} {
		e := rig.New(t)
		e.MustCreate(rig.With(rig.Request("v", "nfs"), "mountOptions", "placeholder"))
		stored := strings.Replace(storedProperty(t, e, "v", "tarn:request"), "placeholder", old, 1)
		rig.Must(t, e.ZFS().SetAll(t.Context(), rig.Parent+"/v", []zfs.Setting{{Name: "tarn:request", Value: stored}}))
		v := e.MustCreate(rig.With(rig.Request("v", "nfs"), "mountOptions", old))
		e.MustPublish(rig.To(v, "a@192.0.2.21"))
		_, err := e.Create(t.Context(), rig.With(rig.Request("v", "nfs"), "mountOptions", "nodev"))
		rig.WantKind(t, err, fault.Exists, "mountOptions")
	}
}

func TestMetadataKeysAreAcceptedInEveryCall(t *testing.T) {
	e := rig.New(t)
	metadata := map[string]string{
		"csi.storage.k8s.io/pvc/name": "a", "csi.storage.k8s.io/pvc/namespace": "b", "csi.storage.k8s.io/pv/name": "c",
		"csi.storage.k8s.io/volumesnapshot/name": "d", "csiSnapshotterSecretName": "e",
	}
	r := rig.Request("v", "nfs")
	r.Mutable = metadata
	v := e.MustCreate(r)
	_, err := e.CreateSnapshot(t.Context(), "s", v.ID, metadata)
	rig.Must(t, err)
	_, err = e.CreateGroup(t.Context(), "g", []string{v.ID}, metadata)
	rig.Must(t, err)
	_, _, _, err = e.Capacity(t.Context(), metadata, nil)
	rig.Must(t, err)
	if reason, err := e.Validate(t.Context(), v.ID, r.Capabilities, metadata); reason != "" || err != nil {
		t.Errorf("not confirmed: %s, %v", reason, err)
	}
	metadata["ZFS.Compression"] = " ZSTD"
	rig.Must(t, e.Modify(t.Context(), v.ID, metadata))
	if got := storedProperty(t, e, "v", "compression"); got != "zstd" {
		t.Errorf("compression is %q", got)
	}
}
