//go:build vm

package outage

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// TestLocalPowerLoss cuts the power of a host whose own pods write to a dataset and to a disk without sync=always.
// Kubernetes does not publish a volume again after a boot, so the old publish contexts must still work.
func TestLocalPowerLoss(t *testing.T) {
	dir := t.TempDir()
	host := lab.NewGuest(t, "local", "--cpus", "1", "--disk", filepath.Join(dir, "pool.img")+":2G", "--disk", filepath.Join(dir, "persist.img")+":256M")
	p := &pair{lab.Pair{T: t, Storage: host, Node: host, NodeID: "node-1@127.0.0.1"}}
	p.bootAlone()
	volumes := []*lab.Volume{p.createLocal("dataset", "nfs"), p.createLocal("disk", "iscsi")}
	p.upLocally(volumes)
	for _, v := range volumes {
		p.work(v)
	}
	p.progress(volumes...) // the first sync of a dataset stores a transaction group (zil_create in module/zfs/zil.c)

	// Without transaction groups, only the intent log can keep a record. The loss of /tank/unsynced proves that none was stored.
	host.Sh("echo 3600 >/sys/module/zfs/parameters/zfs_txg_timeout; zpool sync tank; touch /tank/unsynced")
	p.progress(volumes...)
	synced := map[string]int{}
	for _, v := range volumes {
		synced[v.Name] = acknowledged(t, host, v)
	}
	host.Kill()
	t.Logf("synced records: %v", synced)

	p.bootAlone()
	host.Sh("[ ! -e /tank/unsynced ]")
	p.upLocally(volumes)
	for _, v := range volumes {
		host.Sh(fmt.Sprintf("head -n %d /mnt/%s/target/log | cmp - <(seq %[1]d)", synced[v.Name], v.Name))
		request := fmt.Sprintf(`{"volume_id":%q,"node_id":"node-2@127.0.0.2","volume_capability":%s}`, v.ID, lab.Capability)
		if _, err := host.TryCall("", lab.CallTimeout, "csi.v1.Controller/ControllerPublishVolume", request); err == nil || !strings.Contains(err.Error(), "node-1") {
			t.Errorf("%s: got %v, want a refusal because node-1 still has the volume", v.Name, err)
		}
		p.Down(v)
		p.Remove(v)
	}
	p.LeftNothing()
}

// bootAlone boots a host that is its own node. Each boot has a fresh root disk, which lacks a machine ID.
func (p *pair) bootAlone() {
	p.T.Helper()
	p.Storage.Boot()
	p.Storage.Sh("echo 0123456789abcdef0123456789abcdef >/etc/machine-id" + storageUp + "hack/vm/services start iscsi")
	p.Storage.Start("bin/tarn", "serve", "--pool", "tank=tank/csi", "--address", "127.0.0.1", "--node-name", "node-1", "--node-address", "127.0.0.1", "--log-level", "debug")
	lab.WaitReady(p.T, p.Storage, "")
}

func (p *pair) createLocal(name, protocol string) *lab.Volume {
	p.T.Helper()
	v := &lab.Volume{On: p.Storage, Name: name, ID: "tank/" + name}
	v.On.Call("csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":%q,"capacity_range":{"required_bytes":"67108864"},"volume_capabilities":[%s],"parameters":{"protocol":%q,"localAccess":"true"}}`, name, lab.Capability, protocol))
	v.Info = lab.Field(p.T, v.On.Call("csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(
		`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, v.ID, p.NodeID, lab.Capability)), "publish_context")
	return v
}

// upLocally mounts the volumes, which must use neither the network nor sync=always.
func (p *pair) upLocally(volumes []*lab.Volume) {
	p.T.Helper()
	for _, v := range volumes {
		p.Up(v)
		p.Node.Sh(fmt.Sprintf(`findmnt -rno FSTYPE,SOURCE /mnt/%s/target | tail -n 1 | grep -E '^(zfs |ext4 /dev/zd)'
zfs get -Ho value sync tank/csi/%[1]s | grep -x standard`, v.Name))
	}
}
