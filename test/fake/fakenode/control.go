package fakenode

import (
	"os"
	"slices"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// Top returns the newest mount at target.
func (n *Node) Top(target string) (mount.Info, bool) {
	for _, i := range slices.Backward(n.MountTable) {
		if i.Target == target {
			return i, true
		}
	}
	return mount.Info{}, false
}

// AddMount adds a line to the mount table and returns its ID.
func (n *Node) AddMount(i mount.Info, ro bool) int {
	n.nextID++
	i.ID = n.nextID
	i.Options = []string{"rw", "relatime"}
	if ro {
		i.Options = []string{"ro", "relatime"}
	}
	if i.SuperOptions == nil {
		i.SuperOptions = []string{"rw"}
	}
	n.MountTable = append(n.MountTable, i)
	if _, err := os.Lstat(i.Target); err == nil {
		n.mountPoints[i.Target] = true
	}
	return i.ID
}

// RemoveMounts removes all mounts at target, and each superblock with its last mount.
func (n *Node) RemoveMounts(target string) {
	n.MountTable = slices.DeleteFunc(n.MountTable, func(i mount.Info) bool {
		if i.Target == target {
			delete(n.BoundDevices, i.ID)
		}
		return i.Target == target
	})
	delete(n.mountPoints, target)
	for num, sb := range n.Superblocks {
		if !slices.ContainsFunc(n.MountTable, func(i mount.Info) bool { return NumberOf(i) == num }) {
			if sb.LUN != nil && !sb.ReadOnly && !sb.Dead {
				sb.LUN.DirtyJournal = false
			}
			delete(n.Superblocks, num)
		}
	}
}

// ForeignDisk returns a mount of an unrelated disk that has taken the first
// device number after a boot.
func (n *Node) ForeignDisk(target string) mount.Info {
	n.NextMinor += 16
	return mount.Info{Source: "/dev/sdb", Target: target, Root: "/", FSType: "ext4", Major: 8, Minor: 16}
}

// MountForeign mounts a filesystem that does not belong to the driver.
func (n *Node) MountForeign(target string) {
	n.AddMount(mount.Info{Source: "/dev/vdb", Target: target, Root: "/", FSType: "ext4", Major: 254, Minor: 16}, false)
}

// Stack repeats the newest mount at target on top of itself.
func (n *Node) Stack(target string) {
	i, ok := n.Top(target)
	if !ok {
		n.t.Fatalf("nothing is mounted at %s", target)
	}
	node, isNode := n.BoundDevices[i.ID]
	id := n.AddMount(i, slices.Contains(i.Options, "ro"))
	if isNode {
		n.BoundDevices[id] = node
	}
}

// FailFilesystem makes the filesystem at target read-only and dead, as the kernel
// does after a disk error.
func (n *Node) FailFilesystem(target string) {
	i, _ := n.Top(target)
	sb := n.Superblocks[NumberOf(i)]
	if sb == nil {
		n.t.Fatalf("no filesystem at %s", target)
	}
	sb.ReadOnly, sb.Dead = true, true
}

// DropSession ends a session. Its disk disappears, and a filesystem on it is dead.
func (n *Node) DropSession(iqn string) {
	d := n.Sessions[iqn]
	if d == nil {
		n.t.Fatalf("no session with %s", iqn)
	}
	if sb := n.Superblocks[d.Number]; sb != nil {
		sb.Dead = true
	}
	if c := d.LUN.connection; c != nil {
		c.closed = true
	}
	delete(n.Sessions, iqn)
	if err := os.Remove(d.path); err != nil {
		n.t.Fatal(err)
	}
}

// Reboot removes all mounts, sessions and overlays, and changes the boot ID.
func (n *Node) Reboot() {
	clear(n.Overlays)
	for iqn := range n.Sessions {
		n.DropSession(iqn)
	}
	n.MountTable = n.MountTable[:len(bootMounts)]
	clear(n.mountPoints)
	n.BoundDevices, n.Superblocks = map[int]Number{}, map[Number]*Superblock{}
	n.NextMinor = 16
	n.boot += "+"
}
