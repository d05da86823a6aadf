package mover

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkOldShare fails if the old share or target is in use, or is not the one that the old driver's objects name.
func (c *call) checkOldShare(ctx context.Context) error {
	if c.isDisk() {
		return c.checkOldTarget(ctx)
	}
	mountpoint, _ := c.dataset.Value("mountpoint")
	if c.Source.Share != "" && c.GUID == "" && c.Source.Share != mountpoint {
		return refusal("the old driver shares %s, but %s has the mountpoint %s, so it may be a copy: correct importFrom", volume.Printable(c.Source.Share), c.dataset.Name, mountpoint)
	}
	dir, isMounted, err := c.ZFS.MountedAt(ctx, c.dataset.Name)
	if err != nil || !isMounted {
		return err
	}
	if dir != mountpoint {
		return refusal("%s is still mounted at %s: wait until its pod is gone", c.dataset.Name, dir)
	}
	return cmp.Or(c.NFS.CheckIdle(dir), c.checkOtherExports(dir))
}

// checkOtherExports finds the lines of /etc/exports that would outlast sharenfs=off.
func (c *call) checkOtherExports(dir string) error {
	files, err := filepath.Glob(c.ExportsFile + ".d/*.exports")
	if err != nil {
		return err
	}
	for _, file := range append(files, c.ExportsFile) {
		text, err := os.ReadFile(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); len(words) > 0 && path.Base(file) != "zfs.exports" && strings.HasPrefix(strings.Trim(words[0], `"`)+"/", dir+"/") {
				return refusal("%s exports %s too: remove that line, and run `exportfs -r`", file, words[0])
			}
		}
	}
	return nil
}

func (c *call) removeOldShare(ctx context.Context) error {
	if c.isDisk() {
		return c.detachTarget(ctx)
	}
	name := c.dataset.Name
	dir, isMounted, err := c.ZFS.MountedAt(ctx, name)
	c.journal.WasMounted = c.journal.WasMounted || isMounted
	if err := cmp.Or(err, c.remember(ctx, "sharenfs", "sharesmb")); err != nil {
		return err
	}
	if err := c.ZFS.SetAll(ctx, name, []zfs.Setting{{Name: "sharenfs", Value: "off"}, {Name: "sharesmb", Value: "off"}}); err != nil || !isMounted {
		return pool.WrapError(err, "remove the share of %s", name)
	}
	return c.unmount(ctx, dir)
}

// unmount expires no NFS client that has a lease, because that client may hold locks on the old driver's other shares.
func (c *call) unmount(ctx context.Context, dir string) error {
	return pool.RetryBusy(ctx, volume.ID{Pool: path.Dir(c.dataset.Name), Component: path.Base(c.dataset.Name)}, func() error {
		err := c.ZFS.Unmount(ctx, dir)
		if !errors.Is(err, zfs.ErrBusy) {
			return err
		}
		if inUse := c.NFS.CheckIdle(dir); inUse != nil {
			return errors.Join(err, inUse)
		}
		return errors.Join(err, c.NFS.ReleaseFilesystem(ctx, dir, nil))
	})
}

// restoreOldShare needs the former properties.
func (c *call) restoreOldShare(ctx context.Context) error {
	if c.journal.Disk != nil {
		return c.attachTarget(ctx)
	}
	// A boot in the middle of a move can have mounted a dataset that its driver mounts by itself.
	if !c.journal.WasMounted || c.journal.Properties["mountpoint"] == "legacy" {
		return nil
	}
	return pool.WrapError(c.ZFS.MountAndShare(ctx, c.dataset.Name), "share %s again", c.dataset.Name)
}
