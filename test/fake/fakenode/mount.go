package fakenode

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// Mounts implements node.Mounter.
func (n *Node) Mounts(ctx context.Context) ([]mount.Info, error) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	// The real kernel does not know these mounts, so it cannot refuse rmdir(2) or
	// unlink(2) of their mount points with EBUSY.
	for target := range n.mountPoints {
		if _, err := os.Lstat(target); err != nil {
			n.Violation("the mount point %s was removed", target)
		}
	}
	return n.table(), nil
}

// table returns the mount table with the current state of superblocks and devices.
func (n *Node) table() []mount.Info {
	table := slices.Clone(n.MountTable)
	for line := range table {
		i := &table[line]
		if sb := n.Superblocks[NumberOf(*i)]; sb != nil {
			i.SuperOptions = []string{"rw"}
			if sb.ReadOnly {
				i.SuperOptions = []string{"ro"}
			}
		}
		if node, ok := n.BoundDevices[i.ID]; ok && n.deviceOf(node) == nil && !strings.HasSuffix(i.Root, "//deleted") {
			i.Root += "//deleted"
		}
	}
	return table
}

// At implements node.Mounter.
func (n *Node) At(ctx context.Context, target string) ([]mount.Info, error) {
	table, err := n.Mounts(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(table, func(i mount.Info) bool { return i.Target != target }), nil
}

// Mounted counts the mounts at a path.
func (n *Node) Mounted(path string) (int, error) {
	here, err := n.At(context.Background(), path)
	return len(here), err
}

// Mount implements node.Mounter.
func (n *Node) Mount(ctx context.Context, source, target, fsType string, options, sensitive []string) (mount.Info, error) {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "mount")
	if err != nil {
		return mount.Info{}, err
	}
	defer ended()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	if len(mount.MountsAt(n.MountTable, target)) > 0 {
		n.Violation("%s is a mount point already", target)
	}
	if err := n.mountFilesystem(ctx, source, target, fsType, options, sensitive); err != nil {
		return mount.Info{}, err
	}
	return n.MountTable[len(n.MountTable)-1], nil
}

func (n *Node) mountFilesystem(ctx context.Context, source, target, fsType string, options, sensitive []string) error {
	return n.Effect("mount "+fsType, func() error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if st, err := os.Stat(target); err != nil || !st.IsDir() {
			return fault.New(fault.Precondition, "mount point %s does not exist", target)
		}
		all := append(slices.Clone(options), sensitive...)
		has := func(o string) bool { return slices.Contains(all, o) }
		if fsType == "nfs" {
			return n.mountExport(ctx, source, target, has("ro"))
		}
		d := n.deviceAt(source)
		switch {
		case d == nil:
			return fault.New(fault.Precondition, "%s: no such device", source)
		case d.LUN.access() != nil:
			return fault.New(fault.Unavailable, "%s: cannot read the superblock", source)
		case d.LUN.Content != fsType:
			return fault.New(fault.Precondition, "%s: wrong fs type, bad superblock", source)
		case (d.writeProtected() || d.ReadOnly) && !has("ro"):
			return fault.New(fault.Precondition, "%s is write-protected", source)
		case d.writeProtected() && d.LUN.DirtyJournal && !has("noload") && !has("norecovery"):
			return fault.New(fault.Precondition, "%s: cannot replay the journal", source)
		}
		sb := n.Superblocks[d.Number]
		if sb == nil {
			for _, other := range n.Superblocks {
				if fsType == "xfs" && other.LUN != nil && other.LUN.UUID == d.LUN.UUID && !has("nouuid") {
					return fault.New(fault.Precondition, "%s: duplicate uuid", source)
				}
			}
			sb = &Superblock{ReadOnly: has("ro"), LUN: d.LUN}
			n.Superblocks[d.Number] = sb
		} else if sb.ReadOnly != has("ro") {
			return fault.New(fault.Precondition, "%s: already mounted or mount point busy", source)
		}
		if !sb.ReadOnly {
			d.LUN.DirtyJournal = true // until it is unmounted
		}
		n.AddMount(mount.Info{Source: source, Target: target, Root: "/", FSType: fsType, Major: d.Number.Major, Minor: d.Number.Minor}, has("ro"))
		return nil
	})
}

// mountExport mounts an NFS export. As with a real server, a writable mount of a
// read-only export succeeds.
func (n *Node) mountExport(ctx context.Context, source, target string, ro bool) error {
	e := n.findExport(source)
	switch {
	case e == nil:
		return fault.New(fault.Precondition, "%s: No such file or directory", source)
	case e.Hang:
		return n.hang(ctx, "mount")
	case e.Refuse, !n.granted(e):
		return fault.New(fault.Precondition, "%s: access denied by server", source)
	case e.Stale:
		return fault.New(fault.Unavailable, "%s: Stale file handle", source)
	}
	var num Number
	for have, sb := range n.Superblocks {
		if sb.Export == e && sb.ReadOnly == ro && !sb.Dead {
			num = have
		}
	}
	if num == (Number{}) {
		n.NextMinor++
		num = Number{0, n.NextMinor}
		n.Superblocks[num] = &Superblock{ReadOnly: ro, Export: e}
	}
	n.AddMount(mount.Info{Source: source, Target: target, Root: "/", FSType: "nfs4", Major: num.Major, Minor: num.Minor}, ro)
	return nil
}

// Bind implements node.Mounter. It binds a directory to a directory, or a device
// node to a file.
func (n *Node) Bind(ctx context.Context, source, target string, readOnly bool) error {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "mount --bind")
	if err != nil {
		return err
	}
	defer ended()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return n.Effect("bind", func() error {
		if err := ctx.Err(); err != nil {
			return err
		}
		from, err := os.Stat(source)
		if err != nil {
			return fault.New(fault.Precondition, "bind: source %s does not exist", source)
		}
		to, err := os.Stat(target)
		if err != nil || from.IsDir() != to.IsDir() {
			return fault.New(fault.Precondition, "bind: %s does not exist, or is of the other kind than %s", target, source)
		}
		if n.UnmountBeforeBind != "" {
			n.RemoveMounts(n.UnmountBeforeBind)
			n.UnmountBeforeBind = ""
		}
		if d := n.deviceAt(source); d != nil {
			id := n.AddMount(mount.Info{Source: "udev", Target: target, Root: "/" + filepath.Base(source), FSType: "devtmpfs", Minor: 6}, readOnly)
			n.BoundDevices[id] = d.Number
			return nil
		}
		i, ok := n.Top(source)
		if !ok {
			// A plain directory shows the filesystem that contains it.
			for _, m := range n.MountTable {
				if within(source, m.Target) && len(m.Target) >= len(i.Target) {
					i = m
				}
			}
			i.Root = filepath.Join(i.Root, strings.TrimPrefix(source, i.Target))
		}
		i.Target = target
		id := n.AddMount(i, readOnly || slices.Contains(i.Options, "ro"))
		if bound, ok := n.BoundDevices[i.ID]; ok {
			n.BoundDevices[id] = bound
		}
		return nil
	})
}

// Unmount implements node.Mounter. A mount is busy while it is in use or has
// another mount below it.
func (n *Node) Unmount(ctx context.Context, target string) error {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "umount")
	if err != nil {
		return err
	}
	defer ended()
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return n.Effect("unmount", func() error {
		below := func(i mount.Info) bool { return i.Target != target && within(i.Target, target) }
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case n.Busy[target], slices.ContainsFunc(n.MountTable, below):
			return fault.New(fault.Precondition, "%s is still in use", target)
		case !n.IgnoreUnmount:
			n.RemoveMounts(target)
		}
		return nil
	})
}

// within reports whether path is dir or lies below it.
func within(path, dir string) bool {
	return path == dir || dir == "/" || strings.HasPrefix(path, dir+"/")
}
