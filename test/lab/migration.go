//go:build vm

package lab

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// Migration returns the command that migrates the pool to the standby.
func (c *ReplicaCluster) Migration() string {
	return "tarn pool migrate tank --to " + c.AddressOf(c.Standby)
}

// Migrate runs a migration that must succeed, and returns the longest pause of a writer.
func (c *ReplicaCluster) Migrate() (longest time.Duration) {
	c.T.Helper()
	c.T.Log(c.Storage.Sh(c.Migration() + " 2>&1 | tee /dev/stderr"))
	for _, v := range c.Volumes {
		longest = max(longest, c.Pause(v))
	}
	c.HasMoved()
	return longest
}

// HasMoved swaps the hosts' roles after a migration. The writers must continue, and the old host must export nothing.
func (c *ReplicaCluster) HasMoved() {
	c.T.Helper()
	c.Storage, c.Standby = c.Standby, c.Storage
	c.Undisturbed()
	c.Standby.Sh(exportsNothing)
}

// ThereAndBack changes the pool before each migration. Afterwards, it uses what the other host has created.
func (c *ReplicaCluster) ThereAndBack(trips int) {
	for i := range 2 * trips {
		v := c.Volumes[(i+3)%len(c.Volumes)]
		size := fmt.Sprintf(`"capacity_range":{"required_bytes":%d}`, (400+16*i)<<20)
		c.Storage.Call("csi.v1.Controller/ControllerExpandVolume", fmt.Sprintf(`{"volume_id":%q,%s}`, v.ID, size))
		c.Storage.Call("csi.v1.Controller/CreateSnapshot", fmt.Sprintf(`{"source_volume_id":%q,"name":"s"}`, v.ID))
		clone := c.restore(v, size)
		c.Ask("start", clone.Path)
		withoutClone := c.Identity
		c.Identity = c.MountsAndDisks()
		if i == 0 {
			c.Follow(c.First, "migrate", 0)
			c.HasMoved()
		} else {
			c.T.Logf("the longest pause was %s", c.Migrate())
		}
		c.Node.Call("csi.v1.Node/NodeExpandVolume", fmt.Sprintf(`{"volume_id":%q,%s,"volume_path":"/mnt/%s/target"}`, v.ID, size, v.Name))
		c.Continues(clone)
		clone.On = c.Storage
		c.Finish(clone)
		c.Identity = withoutClone
		c.Storage.Sh("tarn snapshots --json | grep -F " + Quote(`"`+v.ID+`@s"`))
		c.Storage.Call("csi.v1.Controller/DeleteSnapshot", fmt.Sprintf(`{"snapshot_id":"%s@s"}`, v.ID))
		c.Storage.Sh("! zfs list -t all | grep -E 'restored|@s |deleted' >&2")
	}
}

// restore makes a linked clone of a volume's snapshot, and mounts it.
func (c *ReplicaCluster) restore(of UsedVolume, size string) UsedVolume {
	name := "restored-" + of.Name
	v := UsedVolume{&Volume{On: c.Storage, Name: name, ID: "tank/" + name}, of.Capability, strings.Replace(of.Path, of.Name, name, 1)}
	disk := fmt.Sprintf(`"protocol":%q`, DiskProtocol)
	parameters := cmp.Or(map[string]string{"nfs": `"protocol":"nfs"`, "encrypted": disk + `,"encryption":"on"`}[of.Name], disk)
	c.Storage.Call("csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":%q,%s,"volume_capabilities":[%s],"parameters":{%s,"keepDeleted":"0"},"volume_content_source":{"snapshot":{"snapshot_id":"%s@s"}}}`, name, size, v.Capability, parameters, of.ID))
	c.Attach(v)
	c.Node.Sh("cmp -n 4096 " + of.Path + " " + v.Path)
	return v
}

// VerifyFilesystems ends the writers. The volumes are mounted again afterwards.
func (c *ReplicaCluster) VerifyFilesystems() {
	for _, v := range c.Volumes {
		c.Verify(v)
		c.Detach(v)
		c.fsck(v)
		c.Attach(v)
	}
	c.Identity = c.MountsAndDisks()
	fmt.Printf("migrate: %d records verified, none lost, no I/O error, no remount\n", c.Records)
}

// Detach unmounts a volume, and unpublishes it on the active host.
func (c *ReplicaCluster) Detach(v UsedVolume) {
	c.T.Helper()
	c.Down(v.Volume)
	v.On = c.Storage
	c.Storage.Call("csi.v1.Controller/ControllerUnpublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q}`, v.ID, c.NodeID))
}

func (c *ReplicaCluster) fsck(v UsedVolume) {
	c.T.Helper()
	if tool := map[string]string{"ext4": "e2fsck -fn", "encrypted": "e2fsck -fn", "xfs": "xfs_repair -n"}[v.Name]; tool != "" {
		c.Storage.Sh(tool + " /dev/zvol/" + c.ZpoolOf(c.Storage) + "/csi/" + v.Name + " >&2")
	}
}
