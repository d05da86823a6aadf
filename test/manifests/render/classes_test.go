package render

import (
	"fmt"
	"strings"
	"testing"
)

func classesOf(t *testing.T, values string) map[string]Object {
	t.Helper()
	classes := map[string]Object{}
	for _, o := range mustTemplate(t, values) {
		if o.Text("kind") == "StorageClass" {
			classes[o.Text("metadata", "name")] = o
		}
	}
	return classes
}

func TestDefaultStorageClass(t *testing.T) {
	for values, want := range map[string]string{
		"":                               "",
		"defaultStorageClass: tarn-ext4": "tarn-ext4",
		"defaultStorageClass: tarn-nfs-encrypted\nkmsProvider: {enabled: true}":                                          "tarn-nfs-encrypted",
		"storageClasses: [{name: a, parameters: {}, defaultClass: true}, {name: b, parameters: {}, defaultClass: 'no'}]": "a",
	} {
		got := ""
		for name, class := range classesOf(t, values) {
			if class.Text("metadata", "annotations", "storageclass.kubernetes.io/is-default-class") == "true" {
				got += name
			}
		}
		if got != want {
			t.Errorf("%s: the default is %q, want %q", values, got, want)
		}
	}
	wantRefusals(t, map[string]string{
		"defaultStorageClass: tarn-ext4\nprotocols: nfs":                                                                "one of tarn-nfs, tarn-nfs-copy",
		"defaultStorageClass: a\nstorageClasses: [{name: a, parameters: {}}, {name: b, parameters: {}, default: true}]": "b is marked as the default too",
		"storageClasses: [{name: a, parameters: {}, default: false, defaultClass: true}]":                               "different values",
	})
}

func TestCommonParameters(t *testing.T) {
	const own = `
kms: {name: vault, endpoint: /a}
commonParameters: {Relock: onUnpublish, kms: vault, encryption: on, keepDeleted: 7d, zfs.recordsize: 1M, zfs.volblocksize: 8K}
storageClasses:
- {name: files, parameters: {fsType: nfs, keep-deleted: 0}}
- {name: disk, parameters: {protocol: iscsi, encryption: off}}`
	for _, c := range []struct{ values, class, want string }{
		{"commonParameters: {zfs.compression: zstd, thin: false}", "tarn-nfs", "mode:0777 protocol:nfs thin:false zfs.compression:zstd"},
		{"commonParameters: {Mode: '0770'}\nkmsProvider: {enabled: true}", "tarn-nfs-encrypted", "Mode:0770 encryption:on kms:local protocol:nfs zfs.compression:lz4"},
		{own, "files", "Relock:onUnpublish encryption:on fsType:nfs keep-deleted:0s kms:vault zfs.recordsize:1M"},
		{own, "disk", "encryption:off keepDeleted:7d protocol:iscsi zfs.volblocksize:8K"},
		{"storageClasses: [{name: a, parameters: {}}]", "a", ""},
	} {
		if got := fmt.Sprint(classesOf(t, c.values)[c.class]["parameters"]); got != "map["+c.want+"]" {
			t.Errorf("%s: %s has %s, want %s", c.values, c.class, got, c.want)
		}
	}
	wantRefusals(t, map[string]string{
		"commonParameters: {thin: maybe}":                    "commonParameters.thin",
		"commonParameters: {pool: fast}":                     "one of tank",
		"commonParameters: {protocol: nfs}":                  "in each class",
		"commonParameters: {csi.storage.k8s.io/fstype: xfs}": "in each class",

		"commonParameters: {squash: root}\nstorageClasses: [{name: a, parameters: {}}]": "a has no protocol",
	})
}

func TestLocalAccessChangesTheShippedClasses(t *testing.T) {
	const all = "protocols: [both, nvme]\nkmsProvider: {enabled: true}\n"
	for values, want := range map[string]string{
		all:                        "",
		all + "localAccess: 'no'":  "",
		all + "localAccess: 'Yes'": "true",

		"localAccess: true\ncommonParameters: {localAccess: false}":        "false",
		"localAccess: true\nstorageClasses: [{name: own, parameters: {}}]": "",
	} {
		classes := classesOf(t, values)
		if len(classes) == 0 {
			t.Errorf("%s: there is no class", values)
		}
		for name, class := range classes {
			if got := class.Text("parameters", "localAccess"); got != want {
				t.Errorf("%s: %s has %q, want %q", values, name, got, want)
			}
		}
	}
	wantRefusals(t, map[string]string{"localAccess: maybe": "true or false"})
}

func TestEncryptedClassNeedsItsKMS(t *testing.T) {
	const class = "storageClasses: [{name: a, parameters: {protocol: iscsi, encryption: AES-256-GCM, kms: Vault}}]\n"
	for _, values := range []string{
		"kms: {name: vault, endpoint: /a}", "controllerConfig: {kms: {name: VAULT, endpoint: /a}}", listed(outerHost) + "pools: []", "protocols: nfs",
	} {
		mustTemplate(t, class+values)
	}
	wantRefusals(t, map[string]string{
		class:                                  "there is no KMS",
		"commonParameters: {encryption: true}": "there is no KMS",
		class + "kmsProvider: {enabled: true}": `the configured names are ["local"]`,
	})
}

// The class has the form of the examples in the chart of democratic-csi.
func TestClassOfAnotherDriver(t *testing.T) {
	const copied = `storageClasses:
- name: a
  defaultClass: false
  reclaimPolicy: Delete
  volumeBindingMode: Immediate
  allowVolumeExpansion: true
  parameters: {fsType: nfs}
  mountOptions: [noatime, nfsvers=4.1]
  secrets: {provisioner-secret: null, node-stage-secret: {}}
- {name: b, allowVolumeExpansion: false, parameters: {csi.storage.k8s.io/fstype: NFS}}
`
	classes := classesOf(t, copied)
	if classes["a"]["allowVolumeExpansion"] != true || classes["b"]["allowVolumeExpansion"] != false || classes["a"].Text("parameters", "fsType") != "nfs" {
		t.Errorf("got %#v", classes)
	}
	if classes := classesOf(t, copied+"protocols: iscsi"); len(classes) > 0 {
		t.Errorf("NFS is disabled, but there are %v", classes)
	}
	_, err := Template("tarn", combinedWith(t, strings.Replace(copied, "secret: {}", "secret: {password: hunter2}", 1)), Newest)
	if err == nil || !strings.Contains(err.Error(), "derives the CHAP") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("with a password: %v", err)
	}
}

func TestNVMeClasses(t *testing.T) {
	if _, exists := classesOf(t, "")["tarn-nvme"]; exists {
		t.Error("the class exists without its protocol")
	}
	got := classesOf(t, "protocols: [both, NVMe]\ndefaults: '0.4'\ncommonParameters: {zfs.volblocksize: 8K, zfs.recordsize: 1M}")["tarn-nvme"]["parameters"]
	if want := "map[csi.storage.k8s.io/fstype:ext4 keepDeleted:7d mode:0777 protocol:nvme zfs.compression:lz4 zfs.volblocksize:8K]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
	classes := classesOf(t, "protocols: [nfs, nvme]\nstorageClasses: [{name: a, parameters: {protocol: nvme, zfs.volblocksize: 8K}}, {name: b, parameters: {zfs.volblocksize: 8K}}]")
	if len(classes) != 1 || classes["a"] == nil {
		t.Errorf("got %v, want only the class that names NVMe", classes)
	}
	wantRefusals(t, map[string]string{
		"storageClasses: [{name: a, parameters: {protocol: nvme, fsType: nfs}}]": "protocol is nvme",
		"nvmeAuthentication: none": "controllerConfig.nvmeAuthentication",
	})
}
