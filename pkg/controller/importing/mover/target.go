package mover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/oldtarget"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// sectorBytes is the size of the sectors that Tarn's disks have.
const sectorBytes = "512"

func (c *call) kernel(ctx context.Context) oldtarget.Kernel {
	return oldtarget.Kernel{Tree: configfs.NewTree(ctx, c.Configfs, c.Log)}
}

// oldDisk returns nil if no target serves the zvol, and none did before the import.
func (c *call) oldDisk(ctx context.Context) (*oldtarget.Disk, error) {
	if c.journal != nil && c.journal.Disk != nil {
		return c.journal.Disk, nil
	}
	return c.kernel(ctx).Find(zvoldev.Link(c.dataset.Name))
}

func (c *call) checkOldTarget(ctx context.Context) error {
	disk, findErr := c.oldDisk(ctx)
	users, err := c.DeviceUsers(ctx, c.dataset.Name)
	users = slices.DeleteFunc(users, func(user string) bool { return disk != nil && strings.HasSuffix(user, " "+path.Base(disk.Backstore)) })
	switch {
	case findErr != nil || err != nil:
		return errors.Join(findErr, err)
	case len(users) > 0:
		return refusal("%s is still used by %s", c.dataset.Name, volume.ShortList(users))
	case disk == nil:
		return c.checkUnserved(ctx)
	case !strings.EqualFold(disk.Target(), c.Source.Share):
		return refusal("the target %s serves %s, but its PersistentVolume does not name that target", disk.Target(), c.dataset.Name)
	case c.IsBlock && disk.Attributes["block_size"] != sectorBytes:
		return refusal("the old target has sectors of %s bytes instead of %s, which would break a partition table: copy the data instead", disk.Attributes["block_size"], sectorBytes)
	}
	return c.kernel(ctx).CheckIdle(*disk)
}

// checkUnserved checks a zvol that no target serves. democratic-csi can give a new claim the existing target of an
// earlier one (democratic-csi#44). The claim's data is then on that target's zvol, and its own zvol is blank.
func (c *call) checkUnserved(ctx context.Context) error {
	if c.Source.Share == "" {
		return nil
	}
	devices, err := c.kernel(ctx).DevicesOf(c.Source.Share)
	switch {
	case err != nil:
		return err
	case len(devices) > 0:
		return refusal("the claim's target %s serves %s instead of %s, so the claim's data is probably there: take the zvol with the data over with `tarn adopt`",
			volume.Printable(c.Source.Share), volume.ShortList(devices), c.dataset.Name)
	case !c.IsHostChosen:
		return refusal("no target serves %s, so it may be a copy, and an undo could not serve it: restore the target, or import this claim alone with --host", c.dataset.Name)
	}
	return nil
}

func (c *call) detachTarget(ctx context.Context) (err error) {
	if c.journal.Disk, err = c.oldDisk(ctx); err != nil || c.journal.Disk == nil {
		return err
	}
	if err := c.remember(ctx); err != nil {
		return err
	}
	return c.changeTarget(ctx, func(k oldtarget.Kernel) error { return k.Detach(*c.journal.Disk, zvoldev.Link(c.dataset.Name)) })
}

func (c *call) attachTarget(ctx context.Context) error {
	device := zvoldev.Link(c.dataset.Name)
	isServed := func() (bool, error) { return c.kernel(ctx).Serves(device) }
	return c.Zvols.With(ctx, device, c.dataset.Bytes("volsize"), isServed, func(d zvol.Device) error {
		if err := c.Zvols.RetryIfOutdated(ctx, d); err != nil { // the zvol has just got its old volmode back
			return err
		}
		return c.changeTarget(ctx, func(k oldtarget.Kernel) error { return k.Attach(*c.journal.Disk, device, d.Path) })
	})
}

// changeTarget also saves the targets for the next boot, as each of democratic-csi's own changes does.
func (c *call) changeTarget(ctx context.Context, change func(oldtarget.Kernel) error) error {
	release, err := c.ConfigfsLock.Acquire(ctx)
	if err != nil {
		return err
	}
	defer release()
	doubt := c.checkTargetsComplete(ctx)
	if err := change(c.kernel(ctx)); err != nil {
		return err
	}
	if doubt != nil {
		c.note("the targets were not saved for the next boot, because %v: check them, and then run `targetcli saveconfig`", doubt)
		return nil
	}
	err = c.Saver.Save(ctx, c.journal.Disk.Target())
	if err != nil {
		c.note("run `targetcli saveconfig` on the storage host before its next boot, because Tarn could not: %v", err)
	}
	return nil
}

// checkTargetsComplete detects a boot that has not restored all targets, for example because their zvols were locked.
// Saving would then drop the disks of the claims that stay with the old driver.
func (c *call) checkTargetsComplete(ctx context.Context) error {
	if exists, err := c.kernel(ctx).HasTarget(*c.journal.Disk); err != nil || !exists {
		return cmp.Or(err, fmt.Errorf("the target %s is missing", c.journal.Disk.Target()))
	}
	empty, listErr := c.kernel(ctx).EmptyTargets()
	journals, err := c.ZFS.FindByProperty(ctx, volume.PropImport)
	imports := strings.Join(slices.Collect(maps.Keys(journals)), "")
	for _, name := range empty {
		isExpected := c.Saver.IsTarnTarget(name) || strings.Contains(imports, "/"+name+"/")
		if err == nil && !isExpected {
			return fmt.Errorf("the target %s has no disk", name)
		}
	}
	return errors.Join(listErr, err)
}
