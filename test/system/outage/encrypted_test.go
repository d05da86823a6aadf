//go:build vm

package outage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

const kmsFlag = "--kms=local=unix:///run/tarn/kms.sock"

// encryptedVolume is a csi.v1 volume that holds its origin's name as data.
type encryptedVolume struct {
	name, protocol, access, origin string
}

func (v encryptedVolume) capability() string {
	return fmt.Sprintf(`{%s,"access_mode":{"mode":"SINGLE_NODE_WRITER"}}`, v.access)
}

// encryptedReboot writes to encrypted volumes and changes their keys. After a reboot of the
// storage host, the volumes must stay locked until the KMS starts, and then have their data.
func (p *pair) encryptedReboot() {
	if testing.Short() {
		p.T.Skip("this scenario needs another boot; `make outage` runs it")
	}
	const ext4 = `"mount":{"fs_type":"ext4"}`
	volumes := []encryptedVolume{
		{"e-ext4", "iscsi", ext4, "e-ext4"},
		{"e-xfs", "iscsi", `"mount":{"fs_type":"xfs"}`, "e-xfs"},
		{"e-block", "iscsi", `"block":{}`, "e-block"},
		{"e-nfs", "nfs", `"mount":{}`, "e-nfs"},
	}
	p.Storage.Sh("bin/tarn kms rotate --key-file " + lab.KMSKeyFile)
	p.startKMS()
	for _, v := range volumes {
		p.createEncrypted(v)
		p.useEncrypted(v, func(file string) {
			if v.protocol == "nfs" {
				p.Storage.Sh(tarnCommand("keys rekey tank/" + v.name)) // while the volume is mounted
			}
			p.Node.Sh(fmt.Sprintf("echo %s | dd of=%s conv=fsync status=none", v.name, file))
		})
	}

	// A clone must survive the rekey and the deletion of its origin, and the loss of the old KMS key.
	volumes[0].name = "e-clone"
	p.createEncrypted(volumes[0])
	p.Storage.Sh(tarnCommand("keys rekey tank/e-ext4"))
	p.Remove(&lab.Volume{On: p.Storage, ID: "tank/e-ext4"})
	p.Storage.Sh(fmt.Sprintf("bin/tarn kms rotate --key-file %[1]s; %[2]s; sed -i '$!d' %[1]s", lab.KMSKeyFile, tarnCommand("keys rewrap --all")))

	p.Storage.Stop()
	p.bootStorage()
	if out := p.Storage.Sh(tarnCommand("volumes")); strings.Count(out, "local (locked)") != len(volumes) {
		p.T.Errorf("the volumes are not reported as locked:\n%s", out)
	}
	p.startKMS()
	// No CSI call triggers this unlock.
	p.Storage.Sh("timeout 200 bash -c 'while zfs get -r -H -o value keystatus tank/csi | grep unavailable; do sleep 1; done'")
	p.T.Log(p.Storage.Sh(tarnCommand("keys status") + "; " + tarnCommand("keys verify")))
	for _, v := range volumes {
		p.useEncrypted(v, func(file string) {
			if got := p.Node.Sh(fmt.Sprintf("head -c %d %s", len(v.origin), file)); got != v.origin {
				p.T.Errorf("%s holds %q, want %q", v.name, got, v.origin)
			}
		})
		p.Remove(&lab.Volume{On: p.Storage, ID: "tank/" + v.name})
	}
	p.LeftNothing()
}

// tarnCommand returns a command line with the configuration of the storage host's daemon.
func tarnCommand(args string) string {
	return fmt.Sprintf("bin/tarn %s --mode controller --pool tank=tank/csi --address %s %s", args, lab.StorageAddress, kmsFlag)
}

func (p *pair) startKMS() {
	p.T.Helper()
	p.Storage.Start("bin/tarn", "kms", "serve", "--key-file", lab.KMSKeyFile, "--endpoint", "unix:///run/tarn/kms.sock")
	p.Storage.Sh("timeout 120 bash -c 'until [ -S /run/tarn/kms.sock ]; do sleep 0.2; done'")
}

func (p *pair) createEncrypted(v encryptedVolume) {
	p.T.Helper()
	source := "null"
	if v.origin != v.name {
		source = fmt.Sprintf(`{"volume":{"volume_id":"tank/%s"}}`, v.origin)
	}
	p.Storage.Call("csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":%q,"capacity_range":{"required_bytes":"16777216"},"volume_capabilities":[%s],"parameters":{"protocol":%q,"encryption":"on"},"volume_content_source":%s}`,
		v.name, v.capability(), v.protocol, source))
}

// useEncrypted makes a volume available on the node while use runs. The volume stays published.
func (p *pair) useEncrypted(v encryptedVolume, use func(file string)) {
	p.T.Helper()
	dir, id := "/mnt/"+v.name, fmt.Sprintf(`"volume_id":"tank/%s"`, v.name)
	info := lab.Field(p.T, p.Storage.Call("csi.v1.Controller/ControllerPublishVolume",
		fmt.Sprintf(`{%s,"node_id":%q,"volume_capability":%s}`, id, p.NodeID, v.capability())), "publish_context")
	staging, target := fmt.Sprintf(`"staging_target_path":"%s/staging"`, dir), fmt.Sprintf(`"target_path":"%s/target"`, dir)
	details := fmt.Sprintf(`"publish_context":%s,"volume_capability":%s`, info, v.capability())
	call := func(method string, fields ...string) {
		p.Node.Call("csi.v1.Node/"+method, "{"+strings.Join(fields, ",")+"}")
	}
	p.Node.Sh("mkdir -p " + dir + "/staging")
	call("NodeStageVolume", id, staging, details)
	if strings.Contains(v.access, "block") {
		call("NodePublishVolume", id, staging, target, details)
		use(dir + "/target")
		call("NodeUnpublishVolume", id, target)
	} else {
		use(dir + "/staging/data")
	}
	call("NodeUnstageVolume", id, staging)
}
