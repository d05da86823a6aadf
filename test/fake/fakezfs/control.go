package fakezfs

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// This file simulates outside events: administrators, backup tools, nodes and power loss.
// Its methods are not counted as calls and bypass injected faults.

// Make creates and mounts a filesystem and its parents, as an administrator would.
func (f *ZFS) Make(name string, properties ...zfs.Setting) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	parts := strings.Split(name, "/")
	for i := 2; i < len(parts); i++ {
		up := strings.Join(parts[:i], "/")
		if f.nodes[up] == nil {
			if err := f.makeMounted(zfs.Spec{Name: up}); err != nil {
				return err
			}
		}
	}
	return f.makeMounted(zfs.Spec{Name: name, Properties: properties})
}

func (f *ZFS) makeMounted(s zfs.Spec) error {
	n, err := f.newDataset(s)
	if err != nil {
		return err
	}
	f.nodes[s.Name] = n
	dir, _, _ := f.value(n, "mountpoint")
	if canmount, _, _ := f.value(n, "canmount"); canmount != "on" || !strings.HasPrefix(dir, "/") || f.keyMissing(n) {
		return nil
	}
	return f.mount(n, dir)
}

// Bare creates a dataset without properties, as left by a power loss between the kernel's
// two creation steps. If volumeBytes is zero, it creates a filesystem.
func (f *ZFS) Bare(name string, volumeBytes int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.newDataset(zfs.Spec{Name: name, VolumeBytes: volumeBytes, Thin: true})
	if err != nil {
		return err
	}
	n.freshTill = time.Time{}
	f.nodes[name] = n
	return nil
}

// SetFresh sets how long udev keeps a new zvol busy.
func (f *ZFS) SetFresh(d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fresh = d
}

// Put sets a native or user property, bypassing injected faults.
func (f *ZFS) Put(name, property, value string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.find(name)
	if err != nil {
		return err
	}
	return f.set(n, zfs.Setting{Name: property, Value: value})
}

// Receive turns every local property of a dataset into a received one, as after
// a replication to another host.
func (f *ZFS) Receive(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.find(name)
	if err != nil {
		return err
	}
	maps.Copy(n.received, n.local)
	n.local = map[string]string{}
	return nil
}

// TakeSnapshot simulates `zfs snapshot` by another tool.
func (f *ZFS) TakeSnapshot(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.takeSnapshots(zfs.SnapshotSpec{Names: []string{name}})
}

// MakeClone simulates `zfs clone` by another tool. The clone is not mounted.
func (f *ZFS) MakeClone(snapshot, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	spec := zfs.Spec{Name: name, Thin: true}
	if s := f.nodes[snapshot]; s != nil && s.typ == zfs.Volume {
		spec.VolumeBytes = s.volBytes
	}
	return f.clone(snapshot, spec)
}

// HoldSnapshot simulates `zfs hold`. The returned function releases the hold.
func (f *ZFS) HoldSnapshot(name string) (func(), error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.find(name)
	if err != nil {
		return nil, err
	}
	n.userRefs++
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		n.userRefs--
		f.finishDeferredDestroy(n)
	}, nil
}

// Write adds as much data to a dataset as fits, and creates a file if it is a filesystem. It
// returns EDQUOT at the refquota, and ENOSPC if the pool or an ancestor's quota is full.
func (f *ZFS) Write(name string, bytes int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.find(name)
	if err != nil {
		return err
	}
	left, full := f.room(n)+max(0, n.number("refreservation")-n.unique), syscall.ENOSPC
	if q := n.number("refquota"); q > 0 && q-n.data < left {
		left, full = q-n.data, syscall.EDQUOT
	}
	if bytes > left {
		if left > 0 { // ZFS checks quotas before a write, so metadata can exceed them
			const metadata = 64 << 10
			n.data += left + metadata
			n.unique += left + metadata
		}
		return full
	}
	n.data += bytes
	n.unique += bytes
	if n.typ == zfs.Volume {
		return nil
	}
	dir := n.mountedAt
	if dir == "" {
		dir = n.content
	}
	return os.WriteFile(filepath.Join(dir, "data"), []byte("written\n"), 0o644)
}

// Content returns the directory that holds a filesystem's files now, mounted or
// not.
func (f *ZFS) Content(name string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := f.nodes[name]
	if n == nil {
		return ""
	}
	if n.mountedAt != "" {
		return n.mountedAt
	}
	return n.content
}

// VolumeBytes returns the size of a zvol, or zero if name is not a zvol.
func (f *ZFS) VolumeBytes(name string) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := f.nodes[name]; n != nil {
		return n.volBytes
	}
	return 0
}

// RootOf returns owner and mode of a filesystem's root directory.
func (f *ZFS) RootOf(name string) zfs.Root {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n := f.nodes[name]; n != nil {
		return n.root
	}
	return zfs.Root{}
}

// Names returns every filesystem, zvol and snapshot of the pool, sorted.
func (f *ZFS) Names() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var list []string
	for name := range f.nodes {
		list = append(list, name)
	}
	slices.Sort(list)
	return list
}

// Reboot unmounts every volume and releases every hold. If mount is true, it then mounts the
// filesystems created with Make and those with canmount=on and a path, like `zfs mount -a`.
// Otherwise only the pool's root is mounted. Keys that came from Spec.Key are unloaded.
func (f *ZFS) Reboot(mount bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var names []string
	for name, n := range f.nodes {
		n.holds = nil
		n.locked = n.locked || n.key != nil
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range slices.Backward(names) { // children first
		if n := f.nodes[name]; n.mountedAt != "" {
			if err := f.unmount(n); err != nil {
				return err
			}
		}
	}
	for _, name := range names {
		n := f.nodes[name]
		dir, _, _ := f.value(n, "mountpoint")
		canmount, _, _ := f.value(n, "canmount")
		if n.snapshot || n.typ != zfs.Filesystem || canmount != "on" || !strings.HasPrefix(dir, "/") || f.keyMissing(n) || !mount && name != f.poolName {
			continue
		}
		if err := f.mount(n, dir); err != nil {
			return err
		}
	}
	return nil
}

// MountByHand mounts a filesystem, bypassing injected faults.
func (f *ZFS) MountByHand(name, dir string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.find(name)
	if err != nil {
		return err
	}
	return f.mount(n, dir)
}

// UnmountByHand unmounts a filesystem, bypassing injected faults and holds.
func (f *ZFS) UnmountByHand(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.find(name)
	if err != nil {
		return err
	}
	if n.mountedAt == "" {
		return fmt.Errorf("%s is not mounted", name)
	}
	return f.unmount(n)
}

// Encrypt makes a dataset an encryption root, for itself and all below it.
func (f *ZFS) Encrypt(name string) error { return f.setKey(name, false) }

// LockKey simulates `zfs unload-key`, and Encrypt loads the key again. No descendant of the
// dataset may be mounted.
func (f *ZFS) LockKey(name string) error { return f.setKey(name, true) }

func (f *ZFS) setKey(name string, locked bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.find(name)
	if err != nil {
		return err
	}
	if locked {
		for below, m := range f.nodes {
			if (below == name || strings.HasPrefix(below, name+"/")) && m.mountedAt != "" {
				return refuse(zfs.ErrBusy, "Key unload error: '%s' is busy.", name)
			}
		}
	}
	n.encrypted, n.locked = true, locked
	return nil
}

// encryptionRoot returns the dataset whose key covers n, or nil.
func (f *ZFS) encryptionRoot(n *node) *node {
	for at := n; at != nil; at = f.nodes[parent(at.name)] {
		if at.encrypted {
			return at
		}
		if at.origin != nil {
			return f.encryptionRoot(at.origin)
		}
	}
	return nil
}

func (f *ZFS) keyMissing(n *node) bool {
	root := f.encryptionRoot(n)
	return root != nil && root.locked
}

// Hold is something that has a dataset open.
type Hold struct {
	kind   int
	client netip.Addr
	file   string
	open   bool
}

const (
	heldByProcess = iota
	heldByNFS
	heldByLVM
)

// HoldOpen keeps a dataset busy, as a process, another mount namespace or LIO would. Only
// the returned function releases the hold.
func (f *ZFS) HoldOpen(name string) (func(), error) {
	return f.hold(name, &Hold{kind: heldByProcess})
}

// HoldNFS keeps a filesystem busy with an NFSv4 client's open file or delegation.
// ReleaseFilesystem releases the hold unless the client is alive.
func (f *ZFS) HoldNFS(name string, client netip.Addr, file string) (func(), error) {
	return f.hold(name, &Hold{kind: heldByNFS, client: client, file: file})
}

// HoldLVM keeps a zvol busy with a logical volume that the host activated on it.
// ReleaseDevice releases the hold unless the logical volume is open.
func (f *ZFS) HoldLVM(name, logicalVolume string, open bool) (func(), error) {
	return f.hold(name, &Hold{kind: heldByLVM, file: logicalVolume, open: open})
}

func (f *ZFS) hold(name string, h *Hold) (func(), error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.find(name)
	if err != nil {
		return nil, err
	}
	n.holds = append(n.holds, h)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		n.drop(h)
	}, nil
}

func (n *node) drop(h *Hold) {
	n.holds = slices.DeleteFunc(n.holds, func(other *Hold) bool { return other == h })
}

// Resize changes the size of the pool.
func (f *ZFS) Resize(sizeBytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.size = sizeBytes
}

// Erase removes all data from a dataset. Its snapshots keep their data.
func (f *ZFS) Erase(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.find(name)
	if err != nil {
		return err
	}
	n.data, n.unique = emptyVolume, emptyVolume
	for _, s := range f.snapshots(n) {
		s.overwritten = true
	}
	return nil
}
