//go:build vm

// Package outage tests reboots, power losses and dead machines with one storage host and one node.
package outage

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab"
	"github.com/tarn-csi/tarn/test/poll"
)

const importPool = `
if ! zpool import -d /dev/disk/by-id -o cachefile=none tank 2>/dev/null && ! zpool import -f -d /dev/disk/by-id -o cachefile=none tank 2>/dev/null; then
  zpool create -o cachefile=none -O mountpoint=/tank tank /dev/vda
  zfs create tank/csi
fi
zfs mount -a
`

// storageUp boots the storage host's services as an operating system would:
// pool, then mounts, then exports, then the NFS server, then Tarn.
const storageUp = lab.KeepState + importPool + `
hack/vm/services start nfs lio
bin/tarn key --create >/dev/null
`

// exported is a script that prints the exports in the kernel and mountd, without values that
// change between boots.
const exported = `
cd /sys/kernel/config/target
for f in $(find . -name vpd_unit_serial -o -name userid -o -name password -o -name userid_mutual -o -name password_mutual \
    -o -name udev_path -o -name authentication -o -name write_protect | sort); do echo "$f $(cat $f)"; done
find iscsi -type l -o -type d | grep -E '/(acls|np|lun)/' | grep -v statistics | sort
sort /var/lib/nfs/etab
`

// pair adds this package's scenarios to the machines.
type pair struct{ lab.Pair }

func newPair(t *testing.T) *pair {
	t.Helper()
	dir := t.TempDir()
	net := filepath.Join(dir, "net")
	if err := os.Mkdir(net, 0o700); err != nil {
		t.Fatal(err)
	}
	p := &pair{lab.Pair{
		T: t, NodeID: "node-1@" + lab.NodeAddress,
		Storage: lab.NewGuest(t, "storage", "--disk", filepath.Join(dir, "pool.img")+":2G", "--disk", filepath.Join(dir, "persist.img")+":256M", "--net", net+":1"),
		Node:    lab.NewGuest(t, "node", "--disk", filepath.Join(dir, "node.img")+":2G", "--disk", filepath.Join(dir, "state.img")+":64M", "--net", net+":2"),
	}}
	node := make(chan error, 1)
	go func() { node <- p.Node.TryBoot() }()
	p.bootStorage()
	if err := <-node; err != nil {
		t.Fatal(err)
	}
	p.serveNode()
	return p
}

// serveNode starts the node's daemon, with a state directory that survives a boot.
func (p *pair) serveNode() {
	t := p.T
	t.Helper()
	key := p.Storage.Sh("bin/tarn key node-1")
	p.Node.Sh("mkdir -p /var/lib/tarn; blkid /dev/vdb >/dev/null || mkfs.ext4 -q /dev/vdb; mount /dev/vdb /var/lib/tarn")
	p.Node.Sh("hack/vm/services start iscsi; modprobe nfs; umask 077; echo " + key + " >/var/lib/tarn/node.key; ping -c 1 -W 10 " + lab.StorageAddress)
	p.Node.Start("bin/tarn", "serve", "--mode", "node", "--node-name", "node-1", "--address", lab.StorageAddress, "--log-level", "debug")
	if id := lab.Field(t, p.Node.Call("csi.v0.Node/NodeGetId", "{}"), "node_id"); id != p.NodeID {
		t.Fatalf("the node says it is %s, want %s", id, p.NodeID)
	}
}

// TestPair runs its scenarios on one pair of machines, because booting takes longer than
// most scenarios.
func TestPair(t *testing.T) {
	p := newPair(t)
	for _, part := range []struct {
		name string
		run  func(p *pair)
	}{
		{"Reboot", (*pair).reboot},
		{"PowerLoss", (*pair).powerLoss},
		{"UnsyncedWrite", (*pair).unsyncedWrite},
		{"TwoReaders", (*pair).twoReaders},
		{"ZeroedAfterReboot", (*pair).zeroedAfterReboot},
		{"EncryptedReboot", (*pair).encryptedReboot},
		{"DeadNode", (*pair).deadNode}, // the last: the node stays dead
	} {
		if !t.Run(part.name, func(t *testing.T) {
			p.T, p.Storage.T, p.Node.T = t, t, t
			part.run(p)
		}) {
			return // later scenarios would inherit the failure
		}
	}
}

// bootStorage boots the storage host, and waits until its daemon is ready.
func (p *pair) bootStorage() {
	p.T.Helper()
	p.Storage.Boot()
	p.Storage.Sh(storageUp)
	p.serve()
}

func (p *pair) serve() {
	p.T.Helper()
	p.Storage.Start("bin/tarn", "serve", "--mode", "controller", "--pool", "tank=tank/csi", "--address", lab.StorageAddress, kmsFlag, "--log-level", "debug")
	lab.WaitReady(p.T, p.Storage, "")
}

// work starts a workload that keeps a file open and acknowledges each synced line. endWork
// stops it and checks that each acknowledged line is present once and in order.
func (p *pair) work(v *lab.Volume) {
	p.T.Helper()
	p.Node.Start("bash", "-c", fmt.Sprintf(
		`rm -f /run/stop /run/%[1]s.*; exec 3>>/mnt/%[1]s/target/log 2>/run/%[1]s.error; i=0; while [ ! -e /run/stop ]; do i=$((i+1)); echo $i >&3 && sync /mnt/%[1]s/target/log && echo $i >/run/%[1]s.new && mv /run/%[1]s.new /run/%[1]s.acked || exit 1; done; touch /run/%[1]s.ended`, v.Name))
}

func (p *pair) endWork(volumes ...*lab.Volume) {
	p.T.Helper()
	p.Node.Sh("touch /run/stop")
	for _, v := range volumes {
		p.Node.Sh(fmt.Sprintf("timeout 120 bash -c 'until [ -e /run/%s.ended ]; do sleep 0.1; done'", v.Name))
		acked := acknowledged(p.T, p.Node, v)
		p.Node.Sh(fmt.Sprintf("head -n %d /mnt/%s/target/log | cmp - <(seq %d)", acked, v.Name, acked))
	}
}

// exportsOf returns the volumes' exports in the storage host's kernel and mountd.
func (p *pair) exportsOf(volumes ...*lab.Volume) string {
	p.T.Helper()
	var words []string
	for _, v := range volumes {
		words = append(words, "/tank/csi/"+v.Name, p.Storage.Sh("zfs get -H -o value tarn:uuid tank/csi/"+v.Name))
	}
	var lines []string
	for line := range strings.Lines(p.Storage.Sh(exported)) {
		for _, w := range words {
			if strings.Contains(line, w) {
				lines = append(lines, strings.TrimSpace(line))
				break
			}
		}
	}
	if len(lines) < 2*len(volumes) {
		p.T.Fatalf("no exports are seen of %v: %q", words, lines)
	}
	return strings.Join(lines, "\n")
}

func acknowledged(t *testing.T, g *lab.Guest, v *lab.Volume) int {
	t.Helper()
	n, err := strconv.Atoi(g.Sh("cat /run/" + v.Name + ".acked 2>/dev/null || echo 0"))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// progress waits until the workload has acknowledged more lines. It fails immediately if the
// workload saw an error.
func (p *pair) progress(volumes ...*lab.Volume) {
	p.T.Helper()
	const lines = 2
	for _, v := range volumes {
		start := acknowledged(p.T, p.Node, v)
		err := poll.Within(4*time.Minute).Wait(context.Background(), "the workload", func() error {
			if acknowledged(p.T, p.Node, v) >= start+lines {
				return nil
			}
			if failed := p.Node.Sh("cat /run/" + v.Name + ".error 2>/dev/null || true"); failed != "" {
				p.T.Fatalf("%s: the workload ended after %d: %s", v.Name, start, failed)
			}
			return poll.ErrNotYet
		})
		if err != nil {
			p.T.Fatalf("%s: the workload stands still at %d; the node's kernel:\n%s", v.Name, start, p.Node.Sh("dmesg | tail -n 30"))
		}
	}
}
