package receive

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Unmounted is the property of a parent that keeps a boot from mounting, and so changing, its volumes.
var Unmounted = zfs.Setting{Name: "mountpoint", Value: "none"}

// Park takes the mount points from a pool that has become a standby. It is idempotent.
func (c Copy) Park(ctx context.Context) error {
	list, err := c.ZFS.Descendants(ctx, c.Parent)
	if err != nil {
		return err
	}
	err = forEach(manifest.NewTree(c.Parent, list).Volumes(), func(e *manifest.Entry) error {
		dir, own := e.Own("mountpoint")
		if !own {
			return nil
		}
		if err := c.ZFS.SetAll(ctx, e.Name, []zfs.Setting{{Name: volume.PropMountpoint, Value: dir}}); err != nil {
			return err
		}
		return c.ZFS.Inherit(ctx, e.Name, "mountpoint")
	})
	if err != nil {
		return err
	}
	return c.ZFS.SetAll(ctx, c.Parent, []zfs.Setting{Unmounted})
}

// Unpark reverses Park, with the given mount point for the parent. It is idempotent.
func (c Copy) Unpark(ctx context.Context, mountpoint string) error {
	pool, err := c.ZFS.PoolProperties(ctx, c.Parent)
	if err != nil {
		return err
	}
	parent, err := c.ZFS.Get(ctx, c.Parent)
	if err != nil {
		return err
	}
	list, err := c.ZFS.Descendants(ctx, c.Parent)
	if err != nil {
		return err
	}
	tree := manifest.NewTree(c.Parent, list)
	if err := c.completeParent(ctx, parent, tree.Incoming()); err != nil {
		return err
	}
	// The master key can have been rotated since this copy was last active. Each round has compared the hosts' keys.
	if _, isRecorded := parent.Own(volume.PropKeyFile); isRecorded {
		if err := c.ZFS.Inherit(ctx, c.Parent, volume.PropKeyFile); err != nil {
			return err
		}
	}
	// Setting even the same value would fail while a volume's mount is busy.
	if dir, _ := parent.Value("mountpoint"); dir != mountpoint {
		if err := c.setMountpoint(ctx, c.Parent, mountpoint, pool["altroot"]); err != nil {
			return err
		}
	}
	return forEach(tree.Volumes(), func(e *manifest.Entry) error { return c.unparkVolume(ctx, e, pool["altroot"]) })
}

// completeParent turns inherited sharing off, and applies the user properties of the sender's parent. On a standby,
// those would start snapshot tools.
func (c Copy) completeParent(ctx context.Context, parent, incoming zfs.Dataset) error {
	var set []zfs.Setting
	for _, name := range sharing {
		value, isSet := parent.Value(name)
		if _, isOwn := parent.Own(name); isSet && !isOwn && value != "off" {
			set = append(set, zfs.Setting{Name: name, Value: "off"})
		}
	}
	wanted := map[string]string{}
	for _, name := range incoming.OwnPropertyNames(volume.PropParent) {
		wanted[strings.TrimPrefix(name, volume.PropParent)], _ = incoming.Own(name)
	}
	if _, isKnown := wanted[""]; !isKnown {
		return c.setAll(ctx, c.Parent, set)
	}
	for _, name := range parent.OwnPropertyNames("") {
		if _, isWanted := wanted[name]; !isWanted && manifest.IsForeignProperty(name) {
			if err := c.ZFS.Inherit(ctx, c.Parent, name); err != nil {
				return err
			}
		}
	}
	for name, value := range wanted {
		if have, _ := parent.Value(name); name != "" && have != value {
			set = append(set, zfs.Setting{Name: name, Value: value})
		}
	}
	if err := c.setAll(ctx, c.Parent, set); err != nil {
		return err
	}
	return c.ZFS.Inherit(ctx, incoming.Name, volume.PropParent)
}

// setMountpoint sets the mount point of a dataset to dir. ZFS mounts everything below the pool's altroot, so with the
// altroot /mnt, both /mnt/data and /data end up at /mnt/data.
func (c Copy) setMountpoint(ctx context.Context, dataset, dir, altroot string) error {
	value, _ := zfs.MountpointFor(dir, altroot)
	return c.ZFS.SetAll(ctx, dataset, []zfs.Setting{{Name: "mountpoint", Value: value}})
}

// unparkVolume also removes the properties that only a standby has.
func (c Copy) unparkVolume(ctx context.Context, e *manifest.Entry, altroot string) (err error) {
	if dir, isParked := e.Own(volume.PropMountpoint); isParked {
		err = c.setMountpoint(ctx, e.Name, dir, altroot)
	}
	for _, name := range []string{volume.PropMountpoint, volume.PropVanished} {
		if err == nil && e.Has(name) {
			err = c.ZFS.Inherit(ctx, e.Name, name)
		}
	}
	return err
}
