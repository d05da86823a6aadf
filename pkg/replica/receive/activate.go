package receive

import (
	"context"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Unmounted is the property of a parent that keeps a boot from mounting, and so changing, its volumes.
var Unmounted = zfs.Setting{Name: "mountpoint", Value: "none"}

// Park takes the mount points from a pool that has become a standby. It is idempotent.
func (c Copy) Park(ctx context.Context) error {
	err := c.eachVolume(ctx, func(e *manifest.Entry) error {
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
	if err := c.ZFS.SetAll(ctx, c.Parent, []zfs.Setting{{Name: "mountpoint", Value: mountpoint}}); err != nil {
		return err
	}
	return c.eachVolume(ctx, func(e *manifest.Entry) error {
		dir, parked := e.Own(volume.PropMountpoint)
		if !parked {
			return nil
		}
		if err := c.ZFS.SetAll(ctx, e.Name, []zfs.Setting{{Name: "mountpoint", Value: dir}}); err != nil {
			return err
		}
		return c.ZFS.Inherit(ctx, e.Name, volume.PropMountpoint)
	})
}

func (c Copy) eachVolume(ctx context.Context, fn func(*manifest.Entry) error) error {
	list, err := c.ZFS.Descendants(ctx, c.Parent)
	if err != nil {
		return err
	}
	return forEach(manifest.NewTree(c.Parent, list).Volumes(), fn)
}

// Renew prepares the copy for a promotion. It removes what an interrupted round has left, drops the
// publications, and gives each volume an identity that no node has mounted. It is idempotent.
func (c Copy) Renew(ctx context.Context, generation uint64) error {
	noSender := &Round{Copy: c}
	removePartials := func(ctx context.Context, l listing) (bool, error) {
		return c.remove(ctx, l, func(e *manifest.Entry) bool { return l.partials[strings.TrimPrefix(e.Path, partialPrefix)] == e })
	}
	l, err := c.apply(ctx, c.finishPartials, noSender.abortStale, removePartials)
	if err != nil {
		return err
	}
	return forEach(l.Volumes(), func(e *manifest.Entry) error {
		properties := withoutPublications(e.Dataset)
		properties[volume.PropGeneration] = strconv.FormatUint(generation, 10)
		if e.Type() == zfs.Filesystem {
			properties[volume.PropFilesystemID] = record.FilesystemIDSetting(volume.NewUUID(), e.UUID()).Value
		}
		// Nodes remember formatted disks by their serial, which changes. No node may resume a mkfs without that memory.
		if content, stored := record.StoredContent(e.Dataset); stored {
			content.Formatter = ""
			changed, err := content.ChangedSettings(e.Dataset)
			if err != nil {
				return err
			}
			for _, s := range changed {
				properties[s.Name] = s.Value
			}
		}
		_, err := c.setProperties(ctx, e.Dataset, properties)
		return err
	})
}
