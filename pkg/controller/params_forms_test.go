package controller_test

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

func storedProperty(t *testing.T, e *env, name, property string) string {
	t.Helper()
	d, err := e.ZFS().Get(t.Context(), parent+"/"+name)
	must(t, err)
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
			e := newEnv(t)
			typed := with(request("v", c.protocol), c.typedKey, c.typed)
			e.create(typed)
			e.create(with(request("v", c.protocol), c.key, c.value))
			if stored := storedProperty(t, e, "v", "tarn:request"); !strings.Contains(stored, `"`+c.key+`":"`+c.value+`"`) {
				t.Errorf("stored %s", stored)
			}
			_, _, _, err := e.Capacity(t.Context(), typed.Parameters, nil)
			must(t, err)
		})
	}
}

func TestSpellingsOfOneKeyMustAgree(t *testing.T) {
	_, err := newEnv(t).Create(t.Context(), with(with(request("v", "iscsi"), "fstype", "xfs"), "fsType", "ext4"))
	wantKind(t, err, fault.Invalid, `"fsType" and "fstype"`)
}

func TestPropertyErrorsShowNoPattern(t *testing.T) {
	e := newEnv(t)
	for _, key := range class.KnownParameters() {
		if !strings.HasPrefix(key, "zfs.") {
			continue
		}
		if _, err := e.Create(t.Context(), with(request("v", "nfs"), key, "best")); err == nil || strings.ContainsAny(err.Error(), "|[?") {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestWrongMountOptionsAreRefusedAtCreation(t *testing.T) {
	e := newEnv(t)
	for options, advice := range map[string]string{"hard soft": "commas", "bind": "leave it out", "-o hard": "without -o"} {
		flags := request("v", "nfs")
		flags.Capabilities[0].MountFlags = []string{options}
		for _, r := range []provision.CreateRequest{flags, with(request("v", "nfs"), "mountOptions", options)} {
			_, err := e.Create(t.Context(), r)
			wantKind(t, err, fault.Invalid, "mountOptions", advice)
			e.wantDatasets()
		}
	}
}

func TestMountOptionsOfEarlierVersionsStillOpen(t *testing.T) {
	for _, old := range []string{"hard , noatime", "hard,,", " ", "hard soft", "bind"} {
		e := newEnv(t)
		e.create(with(request("v", "nfs"), "mountOptions", "placeholder"))
		stored := strings.Replace(storedProperty(t, e, "v", "tarn:request"), "placeholder", old, 1)
		must(t, e.ZFS().SetAll(t.Context(), parent+"/v", []zfs.Setting{{Name: "tarn:request", Value: stored}}))
		v := e.create(with(request("v", "nfs"), "mountOptions", old))
		e.publish(to(v, "a@192.0.2.21"))
		_, err := e.Create(t.Context(), with(request("v", "nfs"), "mountOptions", "nodev"))
		wantKind(t, err, fault.Exists, "mountOptions")
	}
}

func TestMetadataKeysAreAcceptedInEveryCall(t *testing.T) {
	e := newEnv(t)
	metadata := map[string]string{
		"csi.storage.k8s.io/pvc/name": "a", "csi.storage.k8s.io/pvc/namespace": "b", "csi.storage.k8s.io/pv/name": "c",
		"csi.storage.k8s.io/volumesnapshot/name": "d", "csiSnapshotterSecretName": "e",
	}
	r := request("v", "nfs")
	r.Mutable = metadata
	v := e.create(r)
	_, err := e.CreateSnapshot(t.Context(), "s", v.ID, metadata)
	must(t, err)
	_, err = e.CreateGroup(t.Context(), "g", []string{v.ID}, metadata)
	must(t, err)
	_, _, _, err = e.Capacity(t.Context(), metadata, nil)
	must(t, err)
	if reason, err := e.Validate(t.Context(), v.ID, r.Capabilities, metadata); reason != "" || err != nil {
		t.Errorf("not confirmed: %s, %v", reason, err)
	}
	metadata["ZFS.Compression"] = " ZSTD"
	must(t, e.Modify(t.Context(), v.ID, metadata))
	if got := storedProperty(t, e, "v", "compression"); got != "zstd" {
		t.Errorf("compression is %q", got)
	}
}
