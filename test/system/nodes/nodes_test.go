//go:build vm

// Package nodes tests a node that loses a volume and gets it back, while a second node uses that volume.
// The second node runs on the storage host. All timeouts have their installed values. The cases with one node are in test/comeback.
package nodes

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/poll"
)

// twoNodes is a pair whose node gets cut off. second has the same storage host, which is also its node.
type twoNodes struct {
	*lab.Cluster
	second *lab.Trio
}

// TestLostNode cuts a node off while it has unwritten data. TARN_PROGRAM selects another version, such as bin/tarn-0.6.0.
func TestLostNode(t *testing.T) {
	dir := t.TempDir()
	host := lab.NewGuest(t, "storage", "--coarse-time", "--cpus", "1", "--disk", "2G", "--net", dir+":1")
	node := lab.NewGuest(t, "node", "--coarse-time", "--cpus", "1", "--net", dir+":2")
	n := &twoNodes{
		Cluster: lab.ClusterOf(&lab.Trio{Standby: host, Pair: lab.Pair{T: t, Storage: host, Node: node, NodeID: "node-1@" + lab.NodeAddress}}),
		second:  &lab.Trio{Pair: lab.Pair{T: t, Storage: host, Node: host, NodeID: "node-2@" + lab.StorageAddress}},
	}
	n.PlayScenarios(n.setUp,
		lab.NewScenario("ISCSI", func() { n.takeTurns("iscsi") }),
		lab.NewScenario("NVMe", func() { n.takeTurns("nvme") }),
		lab.NewScenario("NFS", func() { n.takeTurns("nfs") }),
		lab.NewScenario("SharedISCSI", func() { n.share("iscsi") }),
		lab.NewScenario("SharedNVMe", func() { n.share("nvme") }),
		lab.NewScenario("SharedNFS", func() { n.share("nfs") }),
	)
}

func (n *twoNodes) setUp() {
	program, nvme := cmp.Or(os.Getenv("TARN_PROGRAM"), "bin/tarn"), realdaemon.SettingsFor("nvme")
	n.BootAll(n.Storage, n.Node)
	n.Storage.Sh("NFS_LEASE=90 hack/vm/services start zfs nfs lio iscsi; zpool create -o cachefile=none tank vda; zfs create tank/csi; mkdir -p /etc/tarn; bin/tarn key --create")
	n.Storage.Write(lab.ConfigFile, nvme, "pools: [{name: tank, parent: tank/csi, addresses: ["+lab.StorageAddress+"]}]")
	lab.StartProgram(n.Storage, program, "--node-name", "node-2", "--node-address", lab.StorageAddress)
	n.Node.Sh("hack/vm/services start iscsi; modprobe nfs; mkdir -p /var/lib/tarn; umask 077; echo " + n.Storage.Sh("bin/tarn key node-1") + " >/var/lib/tarn/node.key")
	lab.StartProgram(n.Node, program, strings.Fields(lab.DirectNode+" --protocols "+realdaemon.AllProtocols)...)
	lab.WaitReady(n.T, n.Storage, "")
	n.second.StartWriterProgram()
}

// volume has a piece of data that both nodes overwrite. In a raw disk, it lies behind the records of a writer.
type volume struct {
	lab.UsedVolume
	protocol string
	isRaw    bool
}

func (n *twoNodes) create(name, protocol, accessType, mode string) volume {
	n.second.T = n.T
	v := volume{protocol: protocol, isRaw: accessType == "block", UsedVolume: lab.UsedVolume{
		Volume:     &lab.Volume{On: n.Storage, Name: name, ID: "tank/" + name},
		Capability: fmt.Sprintf(`{%q:{},"access_mode":{"mode":%q}}`, accessType, mode), Path: "/mnt/" + name + "/target",
	}}
	if !v.isRaw {
		v.Path += "/log"
	}
	n.Storage.Call("csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":%q,"capacity_range":{"required_bytes":%d},"volume_capabilities":[%s],"parameters":{"protocol":%q}}`, name, 32<<20, v.Capability, protocol))
	return v
}

// at returns the operands of dd(1) for the data below a target path. The direction is "if" or "of".
func (v volume) at(direction, target string) string {
	path := "/mnt/" + v.Name + "/" + target
	if v.isRaw {
		return fmt.Sprintf("%s=%s bs=64K %sseek=256 status=none", direction, path, direction[:1])
	}
	return direction + "=" + path + "/data bs=64K status=none"
}

// lines is a script that prints 64 KiB. The word has seven letters.
func lines(word string) string { return "printf '" + word + "\\n%.0s' {1..8192}" }

func (v volume) write(target, word string) string {
	return lines(word) + " | dd iflag=fullblock conv=notrunc,fsync " + v.at("of", target)
}

// holds is a script that compares the data. The flags are those of dd(1).
func (v volume) holds(target, word, flags string) string {
	return "cmp <(" + lines(word) + ") <(dd count=1 " + flags + " " + v.at("if", target) + ") >&2"
}

func (n *twoNodes) unpublish(v volume, nodeID string) {
	n.Storage.Call("csi.v1.Controller/ControllerUnpublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q}`, v.ID, nodeID))
}

// takeTurns moves a filesystem to the second node and back.
func (n *twoNodes) takeTurns(protocol string) {
	v := n.create("single-"+protocol, protocol, "mount", "SINGLE_NODE_WRITER")
	n.lose(v)
	n.second.Attach(v.UsedVolume)
	n.Storage.Sh(v.holds("target", "initial", "") + "; " + v.write("target", "newer..") + "; cd /mnt/" + v.Name + "/target; mkdir newer; touch newer/{1..20}; sync -f .")
	n.second.Down(v.Volume)
	n.unpublish(v, n.second.NodeID)

	n.comeBack(v)
	n.Node.Sh("ls /mnt/" + v.Name + "/new/newer/{1..20}")
	n.leave(v)
	n.remove(v)
}

// share lets the first node leave and rejoin a volume, while the second node writes to it.
func (n *twoNodes) share(protocol string) {
	// The kernel logs each lost connection of a node.
	const connections = `grep /mnt/shared /proc/self/mountinfo; echo /sys/class/{iscsi_session,nvme}/*; dmesg | grep -E 'detected conn error|error recovery|Reconnecting' || true`
	accessType := "block"
	if protocol == "nfs" {
		accessType = "mount"
	}
	v := n.create("shared-"+protocol, protocol, accessType, "MULTI_NODE_MULTI_WRITER")
	n.second.Attach(v.UsedVolume)
	n.second.Ask("start", v.Path)
	before := n.Storage.Sh(connections)

	n.lose(v)
	n.Storage.Sh(v.write("target", "newer.."))
	n.second.Continues(v.UsedVolume)
	n.comeBack(v)
	n.Storage.Sh(v.holds("target", "final..", "iflag=direct"))
	n.leave(v)

	n.T.Logf("the second node's longest write took %s", n.second.Pause(v.UsedVolume))
	n.T.Logf("its %s records are intact", n.second.Ask("stop", v.Path))
	if after := n.Storage.Sh(connections); after != before {
		n.T.Errorf("the second node's mounts and connections have changed from\n%s\nto\n%s", before, after)
	}
	n.second.Down(v.Volume)
	n.unpublish(v, n.second.NodeID)
	n.remove(v)
}

// lose cuts the first node off while its writer waits in fsync, and ends its publication.
func (n *twoNodes) lose(v volume) {
	const inCall = `read -r call </proc/$(</run/writer.pid)/syscall; echo "$call"; [[ $call = %q* ]]`
	n.Attach(v.UsedVolume)
	n.Node.Sh(v.write("target", "initial") + "; rm -f /run/writer.*; mkfifo /run/writer.go")
	n.Node.Start("bash", "-c", "{ read -r </run/writer.go; "+lines("STALE!!")+"; } | { echo $BASHPID >/run/writer.pid; exec dd iflag=fullblock conv=notrunc,fsync "+v.at("of", "target")+"; }; echo $? >/run/writer.status")
	n.Soon(n.Node, fmt.Sprintf(inCall, "0 0x0 ")) // read(2) of its input, so the file is open
	n.Node.Sh(`nft 'table inet cut { chain i { type filter hook input priority -400; iif != lo drop; }; chain o { type filter hook output priority 0; oif != lo drop; }; }'; echo >/run/writer.go`)
	n.Soon(n.Node, fmt.Sprintf(inCall, "74 ")) // fsync(2)
	n.unpublish(v, n.NodeID)
}

// comeBack publishes the volume to the first node again, mends the link, and starts a new pod as the kubelet does.
func (n *twoNodes) comeBack(v volume) {
	const refusals = "$(dmesg | grep -cE 'Unable to locate Target|is not authorized to access|connect request for invalid subsystem' || true)"
	info := lab.Field(n.T, n.Storage.Call("csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(
		`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, v.ID, n.NodeID, v.Capability)), "publish_context")
	earlier := n.Storage.Sh("echo " + refusals)
	n.Node.Sh("nft delete table inet cut")
	poll.Within(lab.CallTimeout).Every(2*time.Second).Until(n.T, "the host's answer to the old session", func() bool {
		status := n.Node.Sh("cat /run/writer.status 2>/dev/null || true")
		if status == "0" || v.protocol == "nfs" {
			return status != ""
		}
		return n.Number(n.Storage.Sh("echo $(("+refusals+" - "+earlier+"))")) >= 2
	})
	n.wantNothingStale(v)

	method, request := "csi.v1.Node/NodePublishVolume", fmt.Sprintf(
		`{"volume_id":%q,"publish_context":%s,"staging_target_path":"/mnt/%[3]s/staging","target_path":"/mnt/%[3]s/new","volume_capability":%s}`, v.ID, info, v.Name, v.Capability)
	_, err := n.Node.TryCall("", lab.CallTimeout, method, request)
	if err != nil && !v.isRaw { // a raw disk may wait for the end of the old pod
		n.T.Fatalf("the new pod cannot start: %v", err)
	}
	if status := n.Soon(n.Node, "grep . /run/writer.status"); status == "0" {
		n.T.Fatal("the old writer's sync has succeeded")
	}
	n.stopPod(v, "target")
	if err != nil {
		n.T.Logf("the new pod has waited for the old one: %v", err)
		n.Node.Call(method, request)
	}
	n.Node.Sh(v.holds("new", "newer..", "") + "; " + v.write("new", "final.."))
}

func (n *twoNodes) stopPod(v volume, target string) {
	n.Node.Call("csi.v1.Node/NodeUnpublishVolume", fmt.Sprintf(`{"volume_id":%q,"target_path":"/mnt/%s/%s"}`, v.ID, v.Name, target))
}

func (n *twoNodes) leave(v volume) {
	n.stopPod(v, "new")
	n.Node.Call(v.Unstage())
	n.unpublish(v, n.NodeID)
	n.wantNothingStale(v)
}

func (n *twoNodes) wantNothingStale(v volume) {
	n.T.Helper()
	source := "/dev/zvol/tank/csi/" + v.Name + " iflag=direct"
	if v.protocol == "nfs" {
		source = "$(zfs get -H -o value mountpoint tank/csi/" + v.Name + ")/data"
	}
	if count := n.Storage.Sh("dd bs=1M status=none if=" + source + " | { grep -acF 'STALE!!' || true; }"); count != "0" {
		n.T.Fatalf("the volume has %s lines of the old writer", count)
	}
}

func (n *twoNodes) remove(v volume) {
	n.Storage.Call("csi.v1.Controller/DeleteVolume", fmt.Sprintf(`{"volume_id":%q}`, v.ID))
	n.LeftNothing()
	n.second.LeftNothing()
}
