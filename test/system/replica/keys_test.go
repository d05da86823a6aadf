//go:build vm

package replica

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// keyedHosts is two hosts with chap: secrets. The first also runs a node service, which mounts nothing.
type keyedHosts struct{ *lab.ReplicaCluster }

// TestReceiverKeys runs scenarios that build on each other. It needs an OpenZFS that can send encrypted volumes.
func TestReceiverKeys(t *testing.T) {
	c := keyedHosts{lab.NewReplicaCluster(t)}
	c.PlayScenarios(c.setUp,
		lab.NewScenario("Passwords", c.passwords),
		lab.NewScenario("KMSKey", c.kmsKey),
	)
}

func (c keyedHosts) setUp() {
	c.BootAll(c.First, c.Second)
	c.StandbyHost = c.Second
	c.EquipHosts("bin/tarn", c.First)
	for _, g := range []*lab.Guest{c.Second, c.First} {
		g.Sh("sed -i 's/name: tank,/& chap: secrets,/' " + lab.ConfigFile)
		lab.StartDaemon(g)
	}
	lab.WaitReady(c.T, c.First, "")
	c.First.Sh("mkdir /run/node")
	c.First.Write("/run/node.yaml", c.HostList())
	c.First.Start(strings.Fields("bin/tarn serve --protocols nfs --endpoint " + nodeEndpoint + " --node-address " + lab.StorageAddress + " " + lab.DirectNode + " --config /run/node.yaml")...)
	lab.WaitReady(c.T, c.First, nodeEndpoint)
}

func (c keyedHosts) create(name, parameters string) {
	c.Storage.Call("csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":%q,"capacity_range":{"required_bytes":"67108864"},"volume_capabilities":[%s],"parameters":{%s}}`, name, lab.Capability, parameters))
}

func (c keyedHosts) publish(name, password string) {
	c.Storage.Call("csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(
		`{"volume_id":"tank/%s","node_id":%q,"volume_capability":%s,"secrets":{"node.session.auth.username":"worker","node.session.auth.password":%q}}`,
		name, c.NodeID, lab.Capability, password))
}

func (c keyedHosts) unpublish(name string) {
	c.Storage.Call("csi.v1.Controller/ControllerUnpublishVolume", `{"volume_id":"tank/`+name+`"}`)
}

// copyState copies a file or folder of the state directory to the standby.
func (c keyedHosts) copyState(name string) {
	archive := c.Storage.Sh("tar -C /var/lib/tarn -cz " + name + " | base64")
	c.Standby.Sh("base64 -d <<<" + lab.Quote(archive) + " | tar -C /var/lib/tarn -xz")
}

// migrate expects that a migration succeeds.
func (c keyedHosts) migrate() {
	c.Storage.Sh(c.Migration())
	c.Storage, c.Standby = c.Standby, c.Storage
}

func (c keyedHosts) passwords() {
	const refusal = "lacks the current passwords of tank/disk"
	c.create("disk", `"protocol":"iscsi"`)
	c.publish("disk", "first-password")
	c.Refuses(c.Storage, c.Migration(), refusal)
	c.copyState("chap")

	c.unpublish("disk")
	c.publish("disk", "second-password")
	c.Refuses(c.Storage, c.Migration(), refusal)
	c.copyState("chap")
	c.migrate()
	c.Storage.Sh("grep -x second-password /sys/kernel/config/target/iscsi/iqn*/tpgt_1/acls/*/auth/password")
	c.unpublish("disk")
}

func (c keyedHosts) kmsKey() {
	c.Storage.Sh("tarn kms rotate --key-file " + lab.KMSKeyFile)
	c.create("secret", `"protocol":"nfs","encryption":"on"`)
	c.publish("secret", "unused-password")
	c.Storage.Sh("echo data >/tank/csi/secret/file")
	c.Refuses(c.Storage, c.Migration(), "secret (cannot unwrap a key")
	c.Storage.Sh("echo more >>/tank/csi/secret/file; grep /tank/csi/secret /var/lib/nfs/etab")
	c.Storage.Sh("tarn pool sync tank; tarn pool status | grep 'the standby cannot unlock secret'")
	c.Refuses(c.Standby, "tarn pool verify tank", "secret: cannot unwrap a key")

	c.copyState("kms.keys")
	c.Storage.Sh("tarn pool sync tank; " + hasNoProblem)
	c.migrate()
	if got := c.Storage.Sh("cat /tank/csi/secret/file"); got != "data\nmore" {
		c.T.Fatalf("the migrated volume has %q", got)
	}
}
