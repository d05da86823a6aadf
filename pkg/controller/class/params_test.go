package class_test

import (
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestParameters(t *testing.T) {
	good := []struct{ protocol, key, value, property, want string }{
		{"nfs", "pool", "tank", "", ""},
		{"nfs", "thin", "true", "refreservation", "0"},
		{"nfs", "thin", "false", "refreservation", "1073741824"},
		{"iscsi", "thin", "false", "volmode", "dev"},
		{"iscsi", "fsType", "xfs", "volmode", "dev"},
		{"iscsi", "fsType", "ext3", "volsize", "1073741824"},
		{"nfs", "squash", "all", "", ""},
		{"nfs", "anonuid", "1000", "", ""},
		{"nfs", "anongid", "1000", "", ""},
		{"nfs", "uid", "1000", "", ""},
		{"nfs", "gid", "4294967294", "", ""},
		{"nfs", "mode", "2775", "", ""},
		{"iscsi", "mode", "2775", "", ""},
		{"iscsi", "uid", "1000", "", ""},
		{"nfs", "mountOptions", "nconnect=4,noatime", "", ""},
		{"nfs", "keepDeleted", "7d", "", ""},
		{"nfs", "cloneMode", "linked", "", ""},
		{"iscsi", "cloneMode", "full", "", ""},
		{"nfs", "encryption", "on", "org.openzfs.systemd:ignore", "on"},
		{"iscsi", "kms", "a", "keystatus", "available"},
		{"nfs", "relock", "onUnpublish", "keystatus", "unavailable"},
		{"nfs", "zfs.compression", "zstd-3", "compression", "zstd-3"},
		{"nfs", "zfs.recordsize", "16K", "recordsize", "16384"},
		{"nfs", "zfs.recordsize", "1M", "recordsize", "1048576"},
		{"iscsi", "zfs.volblocksize", "8K", "volblocksize", "8192"},
		{"iscsi", "zfs.volblocksize", "16384", "volblocksize", "16384"},
		{"nfs", "zfs.sync", "disabled", "sync", "disabled"},
		{"iscsi", "zfs.logbias", "throughput", "logbias", "throughput"},
		{"nfs", "zfs.atime", "off", "atime", "off"},
		{"nfs", "zfs.xattr", "sa", "xattr", "sa"},
		{"nfs", "zfs.acltype", "posix", "acltype", "posix"},
		{"iscsi", "zfs.copies", "2", "copies", "2"},
		{"nfs", "zfs.dedup", "sha256,verify", "dedup", "sha256,verify"},
		{"nfs", "zfs.primarycache", "metadata", "primarycache", "metadata"},
		{"iscsi", "zfs.secondarycache", "none", "secondarycache", "none"},
		{"iscsi", "zfs.checksum", "sha512", "checksum", "sha512"},
		{"nfs", "snapshots", "Daily: 7", "tarn:policy", `{"snapshots":"daily=7"}`},
		{"nfs", "backup", "none", "tarn:policy", ""},
		{"nfs", "rebind", "Yes", "tarn:policy", `{"rebind":true}`},
		{"iscsi", "localAccess", "on", "tarn:policy", `{"localAccess":true}`},
		{"nfs", "backups", "off", "tarn:policy", ""},
		{"nfs", "csi.storage.k8s.io/pvc/name", "x", "", ""},
		{"nfs", "csiProvisionerSecretName", "x", "", ""},
		{"nfs", "csiNodePublishSecretNamespace", "x", "", ""},
	}
	seen := map[string]bool{"protocol": true}
	for _, c := range good {
		seen[c.key] = true
		t.Run(c.protocol+" "+c.key+"="+c.value, func(t *testing.T) {
			e, r := rig.New(t, rig.WithKMS(t)), rig.Request("v", c.protocol)
			if c.key == "kms" || c.key == "relock" {
				r = rig.Encrypted("v", c.protocol)
			}
			e.MustCreate(rig.With(r, c.key, c.value))
			d, err := e.ZFS().Get(t.Context(), rig.Parent+"/v")
			rig.Must(t, err)
			if got, _ := d.Value(c.property); c.property != "" && got != c.want {
				t.Errorf("%s is %q, want %q", c.property, got, c.want)
			}
		})
	}
	for _, key := range class.KnownParameters() {
		if !seen[key] {
			t.Errorf("parameter %s is in no case", key)
		}
	}
}

func TestRefusedParameters(t *testing.T) {
	cases := []struct{ name, protocol, key, value, says string }{
		{"unknown", "nfs", "colour", "blue", `"colour" is unknown; the known parameters are anongid, anonuid, backup, backups, cloneMode, encryption, fsType, gid`},
		{"without its prefix", "nfs", "compression", "lz4", "closest is zfs.compression"},
		{"a property that is not allowed", "nfs", "zfs.mountpoint", "/etc", "known parameters are"},
		{"a share of ZFS's own", "nfs", "zfs.sharenfs", "on", "known parameters are"},
		{"quota", "nfs", "zfs.refquota", "1G", "known parameters are"},
		{"a user property", "nfs", "zfs.tarn:node.x", "{}", "known parameters are"},
		{"a key that looks like the orchestrator's", "nfs", "csi.storage.k8s.io", "x", "known parameters are"},
		{"no pool of that name", "nfs", "pool", "other", "the pools are tank"},
		{"no such protocol", "smb", "thin", "true", "enabled protocols are iscsi, nfs"},
		{"no bool", "nfs", "thin", "maybe", "true or false"},
		{"squash", "nfs", "squash", "some", "none, root or all"},
		{"uid -1", "nfs", "uid", "4294967295", "numeric id"},
		{"a name for an id", "nfs", "anonuid", "nobody", "numeric id"},
		{"no octal mode", "nfs", "mode", "0888", "octal"},
		{"a mode that is too large", "nfs", "mode", "17777", "octal"},
		{"two lines", "nfs", "mountOptions", "a\nb", "one line"},
		{"a value of no form", "nfs", "zfs.compression", "best", "lz4, lzjb"},
		{"a value with more behind it", "nfs", "zfs.sync", "always,x", "standard, always, disabled"},
		{"no power of two", "nfs", "zfs.recordsize", "100K", "power of two"},
		{"a block that is too large", "iscsi", "zfs.volblocksize", "256K", "power of two"},
		{"fsType of nfs", "nfs", "fsType", "ntfs", "does not apply to protocol nfs"},
		{"an unknown filesystem", "iscsi", "fsType", "btrfs", "ext4, ext3 or xfs"},
		{"squash of iscsi", "iscsi", "squash", "none", "does not apply to protocol iscsi"},
		{"recordsize of iscsi", "iscsi", "zfs.recordsize", "16K", "for protocol nfs"},
		{"volblocksize of nfs", "nfs", "zfs.volblocksize", "16K", "for protocol iscsi"},
		{"atime of iscsi", "iscsi", "zfs.atime", "on", "for protocol nfs"},
	}
	e := rig.New(t)
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			_, err := e.Create(t.Context(), rig.With(rig.Request("v", c.protocol), c.key, c.value))
			rig.WantKind(t, err, fault.Invalid, c.says)
			e.WantDatasets()
		})
	}
}

// The message lists all known parameters, which helps to find a typo.
func TestUnknownParameterNamesTheKnown(t *testing.T) {
	e := rig.New(t)
	_, err := e.Create(t.Context(), rig.With(rig.Request("v", "nfs"), "fstyp", "ext4"))
	rig.WantKind(t, err, fault.Invalid, class.KnownParameters()...)
	if !slices.IsSorted(class.KnownParameters()) {
		t.Error("they are not sorted")
	}
}

// The only protocol offered is the default.
func TestDefaultProtocol(t *testing.T) {
	e := rig.New(t, rig.Only("iscsi"))
	r := rig.Request("v", "")
	r.Parameters = nil
	if v := e.MustCreate(r); v.Context["protocol"] != "iscsi" {
		t.Errorf("context %v", v.Context)
	}
}

func TestRootOfAnNFSVolume(t *testing.T) {
	e := rig.New(t)
	r := rig.With(rig.With(rig.With(rig.Request("v", "nfs"), "uid", "1000"), "gid", "2000"), "mode", "2770")
	e.MustCreate(r)
	if got, want := e.Pool.RootOf(rig.Parent+"/v"), (zfs.Root{UID: 1000, GID: 2000, Mode: 0o2770}); got != want {
		t.Errorf("root is %+v, want %+v", got, want)
	}
}
