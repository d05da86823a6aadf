package mover

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkUndo collects all that would stop Return.
func (c *call) checkUndo(ctx context.Context) error {
	if c.isOriginal() && c.journal.Disk != nil {
		c.addObstacles(c.kernel(ctx).CheckAttachable(*c.journal.Disk, zvoldev.Link(c.journal.From)))
	}
	if c.pool == nil {
		return nil
	}
	r, err := c.liveVolume()
	switch {
	case err != nil:
		return err
	case c.journal == nil:
		return refusal("the import of volume %s is finished", r.ID)
	case !c.isOriginal():
		return refusal("volume %s has moved to another ZFS pool, where the old driver would not find it", r.ID)
	case !slices.Contains(c.Parents, path.Dir(c.journal.From)) || path.Base(c.journal.From) != c.Source.Name:
		return refusal("importFrom does not admit %s: add its parent again", c.journal.From)
	}
	if nodes := r.Nodes(); len(nodes) > 0 {
		c.addObstacles(refusal("volume %s is still published to %s", r.ID, volume.ShortList(nodes)))
	}
	if r.Rollback != nil {
		c.addObstacles(refusal("the rollback of volume %s is unfinished: repeat it", r.ID))
	}
	if c.Volumes.Pools().DatasetExists(ctx, c.journal.From) {
		c.addObstacles(refusal("another dataset has taken the name %s: rename it", c.journal.From))
	}
	c.addObstacles(c.checkRename(ctx, path.Dir(c.journal.From)), c.checkDependents(ctx))
	c.noteLaterSettings()
	if !c.pool.HasJob(r.ID) { // a backup gives way
		c.addObstacles(c.checkUsers())
	}
	return nil
}

// checkDependents accepts the clones from before the import, which the old driver has made.
func (c *call) checkDependents(ctx context.Context) error {
	history, err := c.ZFS.History(ctx, c.dataset.Name)
	for _, s := range history {
		_, name, isSnapshot := zfs.CutSnapshot(s.Name)
		switch {
		case !isSnapshot || record.IsBackupSnapshot(s.Name):
		case len(s.Clones()) > 0 && (s.Bytes("createtxg") >= c.journal.Since || !record.IsForeignSnapshot(s)):
			return refusal("the clone %s depends on the volume: save any data of the clone that you need, and delete it first", s.Clones()[0])
		case strings.HasPrefix(name, record.CopyPrefix):
			return refusal("a clone is being copied from the volume: wait for it")
		case record.IsMarked(s) && !record.IsHiddenName(name):
			return refusal("a VolumeSnapshot depends on the volume (%s): if you no longer need that earlier state, delete it first", name)
		}
	}
	return pool.WrapError(err, "list the snapshots of %s", c.dataset.Name)
}

// giveBack renames the dataset first, so that it stops being a volume in one atomic step.
func (c *call) giveBack(ctx context.Context) error {
	if c.pool != nil {
		id := volume.ID{Pool: c.pool.Name, Component: c.Source.VolumeName()}
		if err := c.Volumes.Pools().Change(op.Spec{What: "undo import"}, id).Do(ctx, c.leavePool); err != nil {
			return err
		}
	}
	if c.journal == nil { // Prepare can have ended after the snapshot
		return c.dropSafetySnapshot(ctx)
	}
	for _, step := range []func(context.Context) error{c.keepSafetySnapshot, c.dropHiddenSnapshots, c.restoreProperties, c.restoreOldShare, c.forget} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// leavePool needs the volume's lock, which keeps publications and snapshots away after the check.
func (c *call) leavePool(ctx context.Context) error {
	if err := cmp.Or(c.reload(ctx, c.dataset.Name), c.require(ctx, c.checkUndo)); err != nil {
		return err
	}
	r, err := c.liveVolume()
	if err != nil {
		return err
	}
	if err := c.release(ctx, r); err != nil {
		return err
	}
	c.journal.grow(r.SizeBytes)
	if err := cmp.Or(c.linkBackups(r), c.remember(ctx)); err != nil {
		return err
	}
	if err := c.ZFS.Rename(ctx, r.Dataset.Name, c.journal.From); err != nil {
		return pool.WrapError(err, "rename %s", r.Dataset.Name)
	}
	c.Log.WithFields(logrus.Fields{"volume": r.ID.String(), "dataset": c.journal.From}).Info("returned volume to its old driver")
	c.pool.Index.RemoveVolume(r)
	if c.pool.ImportState().Role.IsCopied() {
		c.note("the standby keeps its copy of the volume, which no longer gets changes: remove it there with `tarn pool discard %s %s`", r.ID.Pool, r.ID.Component)
	}
	return c.reload(ctx, c.journal.From)
}

// linkBackups leaves the volume's UUID on the dataset. The volume of a later import then counts as its successor,
// so that no restore or rebind prefers the older backups.
func (c *call) linkBackups(r *record.Volume) error {
	earlier := record.ReadRestored(r.Dataset).Predecessors
	if _, hasBackups := r.Dataset.Own(volume.PropBackup); !hasBackups && r.Policy.Backup == "" && len(earlier) == 0 {
		return nil
	}
	c.note("Tarn no longer backs the claim up, and keeps its existing backups")
	s, err := record.Restored{}.Replacing(r.UUID).Replacing(earlier...).Setting()
	c.journal.Properties[s.Name] = s.Value
	return err
}

func (c *call) release(ctx context.Context, r *record.Volume) error {
	publisher := c.Volumes.Publisher()
	if err := c.pool.InterruptJobs(ctx, r.ID, "the undo of the import"); err != nil {
		return err
	}
	if err := cmp.Or(publisher.Unexport(ctx, c.pool, r), publisher.Local().EnsureUnused(ctx, c.pool, r)); err != nil {
		return err
	}
	dir, isMounted, err := c.ZFS.MountedAt(ctx, r.Dataset.Name)
	if err != nil || !isMounted {
		return err
	}
	return c.unmount(ctx, dir)
}

// grow adds the expansions since the import to the former quotas.
func (j *journal) grow(sizeBytes int64) {
	for _, name := range []string{"quota", "refquota"} {
		if former := class.ParseBytes(j.Properties[name]); former > 0 {
			j.Properties[name] = strconv.FormatInt(max(former+sizeBytes-j.SizeBytes, former, sizeBytes), 10)
		}
	}
	j.SizeBytes = sizeBytes
}

// keepSafetySnapshot renames the snapshot if the data has changed under Tarn, which may be the reason for the undo.
// The next import would replace it under its usual name.
func (c *call) keepSafetySnapshot(ctx context.Context) error {
	name := c.dataset.Name + safetySnapshot
	if _, err := c.ZFS.Get(ctx, name); errors.Is(err, zfs.ErrNotExist) || len(c.journal.Properties) == 0 {
		return nil
	}
	written, err := c.ZFS.WrittenSince(ctx, name)
	if err == nil && written > 0 {
		err = c.ZFS.Rename(ctx, name, c.dataset.Name+keptSnapshot+strconv.FormatInt(c.journal.Since, 10))
	}
	return pool.WrapError(err, "keep the snapshot %s", name)
}

// dropHiddenSnapshots keeps the scheduled snapshots, because they can hold the only copy of a deleted file.
func (c *call) dropHiddenSnapshots(ctx context.Context) error {
	history, err := c.ZFS.History(ctx, c.dataset.Name)
	for _, s := range history {
		if _, name, _ := zfs.CutSnapshot(s.Name); record.IsHiddenName(name) {
			err = errors.Join(err, c.ZFS.DestroyDeferred(ctx, s.Name))
		} else if strings.Contains(s.Name, keptSnapshot) {
			c.keepsSnapshots = true
			c.note("the snapshot @%s has the data from before the import: destroy it when you no longer need it", name)
		} else if record.IsScheduled(name) {
			c.keepsSnapshots = true
			c.note("the scheduled snapshots of %s stay, and no longer expire", c.dataset.Name)
		} else if bookmark, ok := strings.CutPrefix(s.Name, c.dataset.Name+"#"); ok && (strings.HasPrefix(bookmark, record.BackupBookmark) || record.IsRoundBookmark(s.Name)) {
			err = errors.Join(err, c.ZFS.DestroyBookmark(ctx, c.dataset.Name, bookmark))
		}
	}
	return pool.WrapError(err, "remove Tarn's snapshots of %s", c.dataset.Name)
}

// restoreProperties skips the unchanged ones, because ZFS remounts a filesystem or recreates a device for some of them.
func (c *call) restoreProperties(ctx context.Context) error {
	wanted := maps.Clone(c.journal.Properties)
	for _, name := range c.dataset.OwnPropertyNames(volume.PropPrefix) {
		wanted[name] = c.journal.Properties[name]
	}
	delete(wanted, volume.PropImport)
	if quota, held := class.ParseBytes(wanted["quota"]), c.dataset.Bytes("usedbysnapshots"); quota > 0 && c.keepsSnapshots && held > quota/10 {
		wanted["quota"] = strconv.FormatInt(quota+held, 10)
		c.note("the quota of %s counts snapshots, so it has grown by their %s", c.dataset.Name, volume.Size(held).Rounded())
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		now, isOwn := c.dataset.Own(name)
		if isRestored := now == wanted[name] && isOwn == (now != ""); !isRestored {
			if err := c.restoreProperty(ctx, name, wanted[name]); err != nil {
				return pool.WrapError(err, "restore the property %s of %s", name, c.dataset.Name)
			}
		}
	}
	return nil
}

// limitedBy maps each quota to the usage below which ZFS refuses to set it.
var limitedBy = map[string]string{"quota": "used", "refquota": "referenced"}

func (c *call) restoreProperty(ctx context.Context, name, value string) error {
	usage, isQuota := limitedBy[name]
	switch limit, least := class.ParseBytes(value), c.dataset.Bytes(usage)+provision.QuotaSlack; {
	case isQuota && limit <= 0:
		value = "none"
	case isQuota && limit < least:
		value = strconv.FormatInt(least, 10)
		c.note("%s is full, so its %s has grown to %s: expand the claim, or destroy snapshots", c.dataset.Name, name, volume.Size(least).Rounded())
	case value == "" && name == "canmount": // it cannot be inherited
		value = "on"
	case value == "":
		return c.ZFS.Inherit(ctx, c.dataset.Name, name)
	}
	return c.ZFS.SetAll(ctx, c.dataset.Name, []zfs.Setting{{Name: name, Value: value}})
}
