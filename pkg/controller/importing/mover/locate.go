package mover

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// locate finds the dataset below its old parent, or else among the volumes.
func (c *call) locate(ctx context.Context) error {
	for _, parent := range c.Parents {
		if (c.Source.Parent == "" || c.Source.Parent == parent) && !c.isInPool(parent) {
			if err := c.consider(ctx, nil, parent+"/"+c.Source.Name); err != nil {
				return err
			}
		}
	}
	var unread error
	for _, p := range c.Volumes.Pools().All() {
		if c.dataset.Name == "" && !p.ImportState().IsAbsent() && !slices.Contains(c.ExceptPools, p.Name) {
			unread = errors.Join(unread, c.searchPool(ctx, p))
		}
	}
	if c.dataset.Name == "" {
		return unread
	}
	c.answer.Dataset, c.answer.GUID = c.dataset.Name, guidOf(c.dataset)
	if c.pool != nil {
		_, isLive := c.pool.ReadChild(c.dataset)
		c.answer.IsDeleted = !isLive
	}
	return c.checkCluster()
}

// checkCluster protects an imported volume from a cluster with a copy of its objects, such as one that Velero has restored.
func (c *call) checkCluster() error {
	r, isVolume := record.Read(volume.ID{Component: c.Source.VolumeName()}, c.dataset)
	if !isVolume || c.pool == nil || c.IsHostChosen {
		return nil
	}
	if cluster := r.Assignment().Cluster; cluster != "" && cluster != c.Cluster {
		return refusal("%s belongs to the cluster %s: only if that cluster is gone, repeat the command for this claim alone with --host", c.dataset.Name, volume.Printable(cluster))
	}
	return nil
}

// isInPool keeps a mistake in importFrom away from Tarn's own volumes, which are named pvc-UUID too.
func (c *call) isInPool(dataset string) bool {
	return slices.ContainsFunc(c.Volumes.Pools().All(), func(p *pool.Pool) bool { return strings.HasPrefix(dataset+"/", p.Parent+"/") })
}

func (c *call) searchPool(ctx context.Context, p *pool.Pool) error {
	if err := p.Err(); err != nil {
		return err
	}
	if err := c.consider(ctx, p, p.Dataset(c.Source.VolumeName())); err != nil || c.dataset.Name != "" || c.GUID == "" {
		return err
	}
	// A deletion or a rebind has renamed the volume.
	volumes, listErr := c.ZFS.Children(ctx, p.Parent)
	tombstones, err := p.ListHidden(ctx, record.TombstoneDir)
	for _, d := range slices.Concat(volumes, tombstones) {
		if text, _ := d.Own(volume.PropImport); strings.Contains(text, c.Source.Name) {
			err = errors.Join(err, c.consider(ctx, p, d.Name))
		}
	}
	return errors.Join(listErr, err)
}

// consider selects a dataset if it exists and has the requested GUID. A volume also matches if its pool has migrated,
// because the copy on the new host is then the live data.
func (c *call) consider(ctx context.Context, p *pool.Pool, name string) error {
	d, err := c.ZFS.Get(ctx, name)
	if errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrNoParent) {
		return nil
	} else if err != nil {
		return pool.WrapError(err, "read %s", name)
	}
	j, err := readJournal(d)
	isMigrated := p != nil && j != nil && j.GUID == c.GUID
	isOtherDataset := c.GUID != "" && c.GUID != guidOf(d) && !isMigrated
	switch {
	case err != nil || isOtherDataset:
		return err
	case c.dataset.Name != "":
		return refusal("both %s and %s exist: keep only the parent of the live data in importFrom", c.dataset.Name, name)
	}
	c.dataset, c.journal, c.pool = d, j, p
	if p == nil && !c.isOriginal() {
		c.journal = nil
	}
	return nil
}

// liveVolume returns the dataset as a volume, unless that has been deleted or given to another claim.
func (c *call) liveVolume() (*record.Volume, error) {
	if c.dataset.Name != c.pool.Dataset(c.Source.VolumeName()) {
		return nil, refusal("the imported volume has been deleted or rebound, and is now %s: see `tarn trash list` and `tarn volumes`", c.dataset.Name)
	}
	return record.ParseUsable(volume.ID{Pool: c.pool.Name, Component: c.Source.VolumeName()}, c.dataset)
}
