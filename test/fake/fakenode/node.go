// Package fakenode fakes the kernel and the tools of a node. It refuses what the
// real ones refuse, and records a violation when the driver makes a request that
// could lose data or hang. Mount points are real files and directories.
//
// The package must not import pkg/node, whose in-package tests use it.
package fakenode

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/tarn-csi/tarn/pkg/datapath/attach/iscsi"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// Node is the state that outlives the daemon: mounts, filesystems, iSCSI sessions
// and devices. It implements node.Mounter, node.Filesystems and all of node.Host
// but Usage (see FilesystemBytes).
type Node struct {
	// ID is the node's name and address, and Names are its iSCSI names. NewConnected sets both.
	ID    volume.NodeID
	Names iscsi.Names
	// CableServer serves CableProtocol to a connected node.
	CableServer CableServer
	// Dir holds the files that stand for device nodes.
	Dir string

	t    testing.TB
	host *storage.Host // nil unless NewConnected made the node

	// Mu guards the fields below and the values that they point to. While the driver
	// runs, a test must hold Mu to use them, Effect, Violation or a method of control.go.
	Mu           sync.Mutex
	LUNs         map[string]*LUN    // by Target.Key
	Exports      map[string]*Export // by SERVER:/SHARE
	MountTable   []mount.Info
	BoundDevices map[int]Number // bind mounts of device nodes, by mount ID
	Superblocks  map[Number]*Superblock
	Sessions     map[string]*Device // by Target.Key
	Overlays     map[string]*Device // by overlay ID
	NodeRecords  map[string]string  // open-iscsi's node records: the initiator, by IQN
	NextMinor    int
	LacksMkfs    bool
	// Effects lists the side effects that the driver has attempted, in order.
	Effects []string
	Faults

	boot        string
	nextID      int
	mountPoints map[string]bool // the mount points that must exist as real files
	violations  []string
}

// Number is a device number.
type Number struct{ Major, Minor int }

// NumberOf returns the device number of a mount.
func NumberOf(i mount.Info) Number { return Number{i.Major, i.Minor} }

// Superblock is a mounted filesystem, which all its mounts share. It has either
// a LUN or an Export.
type Superblock struct {
	LUN      *LUN
	Export   *Export
	ReadOnly bool
	Dead     bool // every access fails
}

// Device is a block device: the disk of an iSCSI session, or an overlay.
type Device struct {
	Number    Number
	LUN       *LUN
	Initiator string // the name that logged in
	Size      int64  // as of the last login or rescan
	ReadOnly  bool   // set by blockdev(8)
	Opened    bool   // a process has the device open
	Stuck     bool   // DetachOrphan blocks until Faults.Unstuck is closed

	path string
}

// writeProtected reports whether the target refuses writes to the device. Writes
// to an overlay never reach the target.
func (d *Device) writeProtected() bool { return d.LUN.WriteProtected && d.Number.Major != overlayMajor }

// bootMounts are the mounts of a node that has just booted.
var bootMounts = []mount.Info{
	{Source: "/dev/root", Target: "/", Root: "/", FSType: "ext4", Major: 259, Minor: 1, Options: []string{"rw"}, SuperOptions: []string{"rw"}, ID: 1},
	{Source: "udev", Target: "/dev", Root: "/", FSType: "devtmpfs", Major: 0, Minor: 6, Options: []string{"rw"}, SuperOptions: []string{"rw"}, ID: 2},
}

// New returns a node without a storage host. The test fills LUNs and Exports.
func New(t testing.TB) *Node { return newNode(t, t.TempDir()) }

// NewConnected returns a node that can use the LUNs and exports that host grants it.
func NewConnected(t testing.TB, host *storage.Host, name, address string) *Node {
	n := newNode(t, host.Dir("node"))
	n.ID = volume.NodeID{Name: name, Addresses: []netip.Addr{netip.MustParseAddr(address)}}
	n.Names = iscsi.Names{Scheme: host.Naming, Node: name}
	n.host = host
	return n
}

func newNode(t testing.TB, dir string) *Node {
	if err := os.MkdirAll(filepath.Join(dir, "dev"), 0o755); err != nil {
		t.Fatal(err)
	}
	return &Node{
		Dir: dir, t: t, boot: "boot-1", nextID: 100, NextMinor: 16,
		LUNs: map[string]*LUN{}, Exports: map[string]*Export{},
		MountTable: slices.Clone(bootMounts), mountPoints: map[string]bool{},
		BoundDevices: map[int]Number{}, Superblocks: map[Number]*Superblock{},
		Sessions: map[string]*Device{}, Overlays: map[string]*Device{}, NodeRecords: map[string]string{},
		Faults: Faults{Busy: map[string]bool{}, Unstuck: make(chan struct{})},
	}
}

// Violation records a request that a driver must never make.
func (n *Node) Violation(format string, args ...any) {
	n.violations = append(n.violations, fmt.Sprintf(format, args...))
}

// Violations returns the recorded violations.
func (n *Node) Violations() []string {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return slices.Clone(n.violations)
}

// Left lists the mounts, sessions and overlays that a newly booted node does not have.
func (n *Node) Left() []string {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	var list []string
	for _, i := range n.MountTable[len(bootMounts):] {
		list = append(list, "mount "+i.Target)
	}
	for iqn := range n.Sessions {
		list = append(list, "session "+iqn)
	}
	for id := range n.Overlays {
		list = append(list, "overlay "+id)
	}
	return list
}

func (n *Node) deviceOf(num Number) *Device {
	for _, d := range n.Sessions {
		if d.Number == num {
			return d
		}
	}
	return nil
}

func (n *Node) deviceAt(path string) *Device {
	for _, d := range n.Overlays {
		if d.path == path {
			return d
		}
	}
	for _, d := range n.Sessions {
		if d.path == path {
			return d
		}
	}
	return nil
}

// used reports whether a device or its overlay is mounted, or its node is bound.
func (n *Node) used(num Number) bool {
	for _, i := range n.MountTable {
		if NumberOf(i) == num || NumberOf(i) == (Number{overlayMajor, num.Minor}) || n.BoundDevices[i.ID] == num {
			return true
		}
	}
	return false
}
