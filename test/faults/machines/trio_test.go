//go:build vm

package machines

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/harness"
)

const secondAddress = "192.0.2.3"

// jumboFrames is a script that saves the emulated machines most of their work per byte.
const jumboFrames = "ip link set eth0 mtu 9000\n"

const directorySetting = `directory: {address: "9806", servers: [` + storageAddress + `, ` + secondAddress + `], certDir: /mnt/setup/certs/host}`

// diskProtocol is the protocol of the writers' disks in TestMigrate and in the failover tests. diskSettings enables it on a host.
var (
	diskProtocol = harness.DiskProtocol()
	diskSettings = harness.SettingsFor(diskProtocol)
)

// hostConfig is the configuration of both storage hosts. The pool tank is on the shared disk.
const hostConfig = `mode: controller
` + directorySetting + `
pools:
- {name: tank, parent: tank/csi, addresses: [` + storageAddress + `, ` + secondAddress + `]}
- {name: left, parent: left/csi, addresses: [` + storageAddress + `, ` + secondAddress + `]}
- {name: right, parent: right/csi, addresses: [` + storageAddress + `, ` + secondAddress + `]}
`

// trio is a node and two storage hosts that share a disk. The storage host of the pair is the
// one that has the pool tank.
type trio struct {
	pair
	standby *guest
	// commands and answers are the input and output of the program in ./writer.
	commands io.Writer
	answers  chan string
}

// describeTrio creates the files of a trio, and boots no machine.
func describeTrio(t *testing.T) *trio {
	t.Helper()
	dir := t.TempDir()
	setup := filepath.Join(dir, "setup")
	disk := filepath.Join(dir, "pool.img")
	if err := errors.Join(os.Mkdir(setup, 0o700), os.WriteFile(filepath.Join(setup, "tarn.yaml"), []byte(hostConfig), 0o600),
		os.WriteFile(disk, nil, 0o600), os.Truncate(disk, 4<<30)); err != nil {
		t.Fatal(err)
	}
	host := func(name, id string) *guest {
		return newGuest(t, name, "--shared-disk", disk, "--disk", filepath.Join(dir, name+".img")+":256M", "--disk", "1G", "--share", setup, "--net", dir+":"+id)
	}
	return &trio{standby: host("host-b", "3"), pair: pair{
		t: t, nodeID: "node-1@" + nodeAddress, storage: host("host-a", "1"), node: newGuest(t, "node", "--share", setup, "--net", dir+":2"),
	}}
}

func newTrio(t *testing.T) *trio {
	t.Helper()
	m := describeTrio(t)
	m.bootAll(m.guests()...)
	m.prepareFirstHost()
	prepareHost(m.standby)
	m.standby.sh("blockdev --rereadpt /dev/vda; zpool create right vdc; zfs create right/csi")
	startDaemon(m.storage)
	startDaemon(m.standby)
	m.prepareNode()
	waitReady(t, m.storage, "")
	waitReady(t, m.standby, "")
	return m
}

func (m *trio) bootAll(guests ...*guest) {
	m.t.Helper()
	booted := make(chan error)
	for _, g := range guests {
		go func() { booted <- g.tryBoot() }()
	}
	var err error
	for range guests {
		err = errors.Join(err, <-booted)
	}
	if err != nil {
		m.t.Fatal(err)
	}
}

// prepareFirstHost creates the keys and certificates of all machines, and the pools tank and left.
func (m *trio) prepareFirstHost() {
	m.t.Helper()
	m.storage.sh("bin/tarn cert --dir /mnt/setup/certs; bin/tarn key --create; bin/tarn key node-1 --output /mnt/setup/node.key; cp -p /var/lib/tarn/master.key /mnt/setup; sync")
	prepareHost(m.storage)
	m.storage.sh("zpool create -o multihost=on -o cachefile=none tank vda; zfs create tank/csi; zpool create left vdc; zfs create left/csi")
}

// prepareNode starts the initiator and the workload, but not Tarn.
func (m *trio) prepareNode() {
	m.t.Helper()
	m.node.sh(jumboFrames + "hack/vm/services start iscsi; modprobe nfs; install -D -m 600 /mnt/setup/node.key /var/lib/tarn/node.key")
	m.startWorkload()
}

func (m *trio) guests() []*guest { return []*guest{m.storage, m.standby, m.node} }

// prepareHost starts the servers of a booted storage host. It imports no pool.
func prepareHost(g *guest) {
	g.t.Helper()
	g.sh(jumboFrames + "zgenhostid -f $(hostname | md5sum | cut -c 1-8)" + persistent + `
install -D /mnt/setup/tarn.yaml /etc/tarn/tarn.yaml
install -m 600 /mnt/setup/master.key /var/lib/tarn
hack/vm/services start nfs lio`)
}

// startDaemon starts Tarn and waits until it answers.
func startDaemon(g *guest, flags ...string) {
	g.t.Helper()
	startProgram(g, "bin/tarn", flags...)
}

func startProgram(g *guest, tarn string, flags ...string) {
	g.t.Helper()
	g.start(append([]string{"bash", "-c", `echo $$ >/run/tarn.pid; exec "$0" serve "$@"`, tarn}, flags...)...)
	g.call("csi.v1.Identity/GetPluginInfo", "{}")
}

func stopDaemon(g *guest, signal string) {
	g.t.Helper()
	g.sh("pid=$(</run/tarn.pid); kill -" + signal + " $pid; tail --pid $pid -s 0.1 -f /dev/null")
}

// directNode has the flags of a node without a directory. followingNode adds the directory.
const (
	directNode    = "--mode node --node-name node-1 --address " + storageAddress
	followingNode = directNode + " --directory-cert-dir /mnt/setup/certs/node --directory-server " + storageAddress + " --directory-server " + secondAddress
)

func (m *trio) startNode(flags string) {
	m.t.Helper()
	if diskProtocol == "nvme" {
		flags += " --protocols " + harness.AllProtocols
	}
	startDaemon(m.node, strings.Fields(flags)...)
}

func (m *trio) startWorkload() {
	m.t.Helper()
	c := m.node.machine().Command(context.Background(), "bin/writer")
	c.Stderr = os.Stderr
	in, inErr := c.StdinPipe()
	out, outErr := c.StdoutPipe()
	if err := errors.Join(inErr, outErr, c.Start()); err != nil {
		m.t.Fatal(err)
	}
	m.node.background = append(m.node.background, c)
	m.commands, m.answers = in, make(chan string, 1)
	go func() {
		defer close(m.answers)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			m.answers <- lines.Text()
		}
	}()
}

// ask sends a command to the workload and returns the answer.
func (m *trio) ask(command, path string) string {
	m.t.Helper()
	if _, err := fmt.Fprintln(m.commands, command, path); err != nil {
		m.t.Fatalf("the workload has ended: %v", err)
	}
	select {
	case answer, running := <-m.answers:
		if running {
			return answer
		}
		m.t.Fatalf("%s %s: the workload has ended", command, path)
	case <-time.After(commandTimeout):
		m.t.Fatalf("%s %s: the workload stands still", command, path)
	}
	return ""
}

// usedVolume is a volume with a writer.
type usedVolume struct {
	*volume
	capability, path string
}

// use creates a volume, publishes it on the node and starts its writer. The kind is "nfs",
// "block", "encrypted" or a filesystem type.
func (m *trio) use(on *guest, pool, name, kind string) usedVolume {
	m.t.Helper()
	v := m.provide(on, pool, name, kind, diskProtocol)
	m.ask("start", v.path)
	return v
}

func (m *trio) startWriters(volumes []usedVolume) {
	m.t.Helper()
	for _, v := range volumes {
		m.ask("start", v.path)
	}
}

// provide is like use, but takes the protocol of a disk and starts no writer.
func (m *trio) provide(on *guest, pool, name, kind, protocol string) usedVolume {
	m.t.Helper()
	v := usedVolume{volume: &volume{on: on, name: name, id: pool + "/" + name}, capability: capability, path: "/mnt/" + name + "/target/log"}
	more := ""
	switch kind {
	case "encrypted":
		more = `,"encryption":"on"`
	case "nfs":
		protocol = kind
	case "block":
		v.capability, v.path = strings.Replace(capability, "mount", "block", 1), filepath.Dir(v.path)
	default:
		v.capability = strings.Replace(capability, "{}", fmt.Sprintf(`{"fs_type":%q}`, kind), 1)
	}
	on.call("csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":%q,"capacity_range":{"required_bytes":%d},"volume_capabilities":[%s],"parameters":{"protocol":%q,"pool":%q%s}}`, name, 384<<20, v.capability, protocol, pool, more))
	if kind == "xfs" {
		// The default log has 64 MiB, which emulated machines zero slowly. The variables permit a smaller log.
		on.sh("disk=/dev/zvol/" + pool + "/csi/" + name + `; until [ -e $disk ]; do sleep 0.2; done
TEST_DIR=1 TEST_DEV=1 QA_CHECK_FS=1 mkfs.xfs -q -K -m rmapbt=0 -l size=16m $disk`)
	}
	m.attach(v)
	return v
}

// attach publishes a volume to the node, and mounts it.
func (m *trio) attach(v usedVolume) {
	m.t.Helper()
	v.info = field(m.t, v.on.call("csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(
		`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, v.id, m.nodeID, v.capability)), "publish_context")
	m.mount(v)
}

// mount stages and publishes a volume with its first publish context, as Kubernetes does.
func (m *trio) mount(v usedVolume) {
	m.t.Helper()
	m.node.sh("mkdir -p /mnt/" + v.name + "/staging " + filepath.Dir(v.path))
	for _, step := range []func() (string, string){v.stage, v.publish} {
		method, request := step()
		m.node.call(method, strings.Replace(request, capability, v.capability, 1))
	}
}

// pause waits until a writer continues, and returns its longest write since the last call.
func (m *trio) pause(v usedVolume) time.Duration {
	m.t.Helper()
	d, err := time.ParseDuration(m.ask("progress", v.path))
	if err != nil {
		m.t.Fatal(err)
	}
	return d
}

// continues waits until the writers of all volumes have written a new record.
func (m *trio) continues(volumes ...usedVolume) {
	m.t.Helper()
	for _, v := range volumes {
		m.pause(v)
	}
}

// diagnose logs the state of all machines after a failure.
func (m *trio) diagnose() {
	for _, g := range m.guests() {
		out, err := g.try("set +e; dmesg | tail -n 40; nft list ruleset; ss -tn; cat /proc/fs/nfsfs/servers /proc/fs/nfsd/clients/*/{info,states} /var/lib/nfs/etab; true")
		m.t.Logf("--- %s: %v\n%s", g.name, err, out)
	}
}
