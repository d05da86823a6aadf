//go:build vm

package lab

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// SecondAddress belongs to the second host.
const SecondAddress = "192.0.2.3"

// jumboFrames is a script that saves the emulated machines most of their work per byte.
const jumboFrames = "ip link set eth0 mtu 9000\n"

// hostList describes the hosts of a trio. The pool tank is on the shared disk, and each host has another pool of its own.
const hostList = `hosts:
- name: %s
  address: ` + StorageAddress + `
  pools:
  - {name: tank}
  - {name: left}
- name: %s
  address: ` + SecondAddress + `
  pools:
  - {name: tank}
  - {name: right}
`

// Trio is a node and two storage hosts that share a disk. The storage host of the pair is the
// one that has the pool tank.
type Trio struct {
	Pair
	Standby *Guest
	// hosts is the list of hosts that PrepareNode gives to the node.
	hosts string
	// commands and answers are the input and output of the program in ./writer.
	commands io.Writer
	answers  chan string
}

// NewTrio creates the files of a trio, and boots no machine.
func NewTrio(t *testing.T) *Trio {
	t.Helper()
	dir := t.TempDir()
	setup := filepath.Join(dir, "setup")
	disk := filepath.Join(dir, "pool.img")
	if err := errors.Join(os.Mkdir(setup, 0o700), os.WriteFile(disk, nil, 0o600), os.Truncate(disk, 4<<30)); err != nil {
		t.Fatal(err)
	}
	host := func(name, id string) *Guest {
		return NewGuest(t, name, "--shared-disk", disk, "--disk", filepath.Join(dir, name+".img")+":256M", "--disk", "1G", "--share", setup, "--net", dir+":"+id)
	}
	m := &Trio{Standby: host("host-b", "3"), Pair: Pair{
		T: t, NodeID: "node-1@" + NodeAddress, Storage: host("host-a", "1"), Node: NewGuest(t, "node", "--share", setup, "--net", dir+":2"),
	}}
	m.hosts = fmt.Sprintf(hostList, m.Storage.Name, m.Standby.Name)
	m.Node.Must(os.WriteFile(filepath.Join(setup, "tarn.yaml"), []byte("mode: controller\n"+m.hosts), 0o600))
	return m
}

// BootAll boots several guests at once.
func (m *Trio) BootAll(guests ...*Guest) {
	m.T.Helper()
	booted := make(chan error)
	for _, g := range guests {
		go func() { booted <- g.TryBoot() }()
	}
	var err error
	for range guests {
		err = errors.Join(err, <-booted)
	}
	if err != nil {
		m.T.Fatal(err)
	}
}

// PrepareFirstHost creates the CHAP keys of all machines, and the pools tank and left.
func (m *Trio) PrepareFirstHost() {
	m.T.Helper()
	m.Storage.Sh("bin/tarn key --create; bin/tarn key node-1 --output /mnt/setup/node.key; cp -p /var/lib/tarn/master.key /mnt/setup; sync")
	PrepareHost(m.Storage)
	m.Storage.Sh("zpool create -o multihost=on -o cachefile=none tank vda; zfs create tank/csi; zpool create left vdc; zfs create left/csi")
}

// PrepareNode starts the initiator and the workload, but not Tarn.
func (m *Trio) PrepareNode() {
	m.T.Helper()
	m.Node.Sh(jumboFrames + "hack/vm/services start iscsi; modprobe nfs; install -D -m 600 /mnt/setup/node.key /var/lib/tarn/node.key")
	m.Node.Write(nodeList, m.hosts)
	m.StartWriterProgram()
}

// Guests returns all three machines.
func (m *Trio) Guests() []*Guest { return []*Guest{m.Storage, m.Standby, m.Node} }

// PrepareHost starts the servers of a booted storage host. It imports no pool.
func PrepareHost(g *Guest) {
	g.T.Helper()
	g.Sh(jumboFrames + "zgenhostid -f $(hostname | md5sum | cut -c 1-8)" + KeepState + `
install -D /mnt/setup/tarn.yaml /etc/tarn/tarn.yaml
install -m 600 /mnt/setup/master.key /var/lib/tarn
hack/vm/services start nfs lio`)
}

// Drain drains and exports the pool on the active host.
func (m *Trio) Drain() { m.Storage.Sh("bin/tarn pool drain tank; zpool export tank") }

// TakeOver imports the pool on the standby with some flags of zpool-import(8), and swaps the hosts' roles.
func (m *Trio) TakeOver(flags string) {
	m.Standby.Sh("zpool import " + flags + " -o cachefile=none tank")
	m.Storage, m.Standby = m.Standby, m.Storage
}
