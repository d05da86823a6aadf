package provision

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// runFromSource creates the volume from a snapshot or another volume. If an earlier call
// created the volume, the source no longer has to exist.
func (c creation) runFromSource(ctx context.Context, p *pool.Pool) (volume.Volume, error) {
	if p.Index.IsCopy(c.id) {
		if v, found, err := c.findExisting(ctx, p); found || err != nil {
			return v, err
		}
	}
	o, err := c.loadSource(ctx)
	if err == nil && c.request.scheduled != "" {
		err = c.selectScheduled(ctx, o)
	}
	if fault.Kind(err) == fault.NotFound {
		if v, found, errBefore := c.findExisting(ctx, p); found || errBefore != nil {
			return v, errBefore
		}
	}
	if err != nil {
		return volume.Volume{}, err
	}
	if err := c.readSourceKMS(ctx, o); err != nil {
		return volume.Volume{}, err
	}
	if c, err = c.withProtocol(o.params.Protocol).withSourceParams(o.params.WithFilesystemOf(o.caps)).withSourceSize(o); err != nil {
		return volume.Volume{}, err
	}
	if c.Params.Full {
		if c, err = c.withKMS(); err != nil {
			return volume.Volume{}, err
		}
	}
	if o.params.Encrypted {
		done, err := c.keys.UseDataset(ctx, c.from.volume, o.dataset)
		if err != nil {
			return volume.Volume{}, err
		}
		defer done()
	}
	c.attempt.demand = demand{params: c.Params, bytes: c.bytes, source: o}
	if c.Params.Full {
		return c.createFullCopy(ctx, p, o)
	}
	release, err := c.admit(ctx, p)
	if err != nil {
		return volume.Volume{}, err
	}
	defer release()
	return c.createLinkedClone(ctx, p, o)
}

func (c creation) loadSource(ctx context.Context) (*origin, error) {
	if c.request.deleted != nil {
		return originOf(c.request.deleted), nil
	}
	return c.provisioner.loadOrigin(ctx, *c.from, !c.Params.Full)
}

// withSourceParams returns a copy of c. In the copy, each parameter that the request omits
// has the value of the source volume.
func (c creation) withSourceParams(from class.Params) creation {
	c.Params = c.Params.Inherit(from, c.request.Parameters)
	c.caps = class.CanonicalCaps(c.Params, c.request.Capabilities)
	return c
}

// withSourceSize checks that the source is compatible with the request. It returns a copy of
// c in which c.bytes is the size of the new volume.
func (c creation) withSourceSize(o *origin) (creation, error) {
	var err error
	c.bytes, err = o.checkCompatible(c.Params, c.request.Capabilities, c.request.Size)
	return c, cmp.Or(err, c.CheckSelected(o.params.Protocol))
}

// createLinkedClone creates a volume that shares blocks with its source.
func (c creation) createLinkedClone(ctx context.Context, p *pool.Pool, o *origin) (volume.Volume, error) {
	uuid := c.attempt.newUUID()
	spec, err := c.cloneSpec(p, o, uuid)
	if err != nil {
		return volume.Volume{}, err
	}
	err = c.clone(ctx, o, spec, uuid)
	if errors.Is(err, zfs.ErrExists) {
		var again bool
		var v volume.Volume
		if v, again, err = c.resolveCloneConflict(ctx, p, o); err != nil || !again {
			return v, err
		}
		err = c.clone(ctx, o, spec, uuid)
	}
	if err != nil {
		return volume.Volume{}, pool.WrapError(err, "create volume %s from %s", c.id, o.label)
	}
	p.Index.AddClone(c.id, uuid, o.uuid)
	return c.finish(ctx, p, spec.Name)
}

// cloneSpec returns all properties of the new clone, including its size. Every property must
// be set explicitly, because a ZFS clone does not inherit the properties of its origin.
func (c creation) cloneSpec(p *pool.Pool, o *origin, uuid string) (zfs.Spec, error) {
	spec, err := c.spec(p, uuid)
	if err != nil {
		return spec, err
	}
	spec.Properties = slices.DeleteFunc(spec.Properties, func(s zfs.Setting) bool { return s.Name == "volblocksize" })
	mark, err := o.sourceSetting(c.request.Source, c.Params.Full)
	spec.Properties = append(spec.Properties, mark)
	if o.unused {
		spec.Properties = append(spec.Properties, record.NewContent)
	}
	return spec, err
}

// clone creates a ZFS clone of the source. ZFS can only clone snapshots, so for a source
// volume this function first creates a hidden snapshot. The snapshot is marked for deferred
// destroy, so that ZFS removes it when the clone is destroyed. If the call is interrupted,
// the next reconcile cleans up the snapshot.
func (c creation) clone(ctx context.Context, o *origin, spec zfs.Spec, uuid string) error {
	if c.Params.Encrypted {
		release, err := c.addSharedKey(ctx, o, &spec)
		if err != nil {
			return err
		}
		defer release()
	}
	if o.snapshot != "" {
		return c.cfg.ZFS.Clone(ctx, o.snapshot, spec)
	}
	hidden := o.dataset + "@" + record.ClonePrefix + uuid
	if err := c.cfg.ZFS.Snapshot(ctx, record.HiddenSnapshotSpec(hidden)); err != nil {
		return err
	}
	err := c.cfg.ZFS.Clone(ctx, hidden, spec)
	if later := c.cfg.ZFS.DestroyDeferred(ctx, hidden); later != nil {
		c.pools.Log(c.id).WithError(later).WithField("snapshot", hidden).Warn("cannot mark the clone's origin snapshot for deferred destroy")
	}
	return err
}

// resolveCloneConflict is called when a dataset with the clone's name already exists. If the
// dataset is a volume, the function returns that volume. If the dataset is unfinished
// because of a power loss, the function destroys it and returns true. The caller must then
// clone again.
func (c creation) resolveCloneConflict(ctx context.Context, p *pool.Pool, o *origin) (volume.Volume, bool, error) {
	d, err := c.cfg.ZFS.Get(ctx, p.Dataset(c.id.Component))
	if err != nil {
		return volume.Volume{}, false, pool.WrapError(err, "read volume %s", c.id)
	}
	if r, ours := record.Read(c.id, d); ours {
		v, err := c.reuseExisting(ctx, p, r)
		return v, false, err
	}
	if !o.isPartialClone(d) {
		return volume.Volume{}, true, c.removePartial(ctx, d)
	}
	return volume.Volume{}, true, pool.WrapError(c.cfg.ZFS.Destroy(ctx, d.Name), "replace the unfinished clone %s", d.Name)
}

// isPartialClone reports whether d is an unfinished clone of this source. An unfinished
// clone has no user properties and has never been written to. It results from a power loss
// after the kernel has created the clone but before the kernel has set the properties.
func (o *origin) isPartialClone(d zfs.Dataset) bool {
	from, _ := d.Value("origin")
	_, name, _ := zfs.CutSnapshot(from)
	isFromSource := from == o.snapshot || strings.HasPrefix(from, o.dataset+"@"+record.ClonePrefix)
	if isClone := name != ""; !isClone || !isFromSource {
		return false
	}
	if !d.HasNoUserProperties() {
		return false
	}
	return d.Bytes("usedbydataset") < zfs.UnwrittenCloneBytes
}

// grow sets the intended size and reservation of a clone or copy whose creation was
// interrupted.
func (c creation) grow(ctx context.Context, r *record.Volume) error {
	short := r.SizeBytes < r.CreatedBytes
	unreserved := !r.Params.Thin && r.Dataset.Bytes("refreservation") == 0
	isUnfinished := short || unreserved
	if c.from == nil || !isUnfinished {
		return nil
	}
	bytes := max(r.SizeBytes, r.CreatedBytes)
	if err := c.pools.Resize(ctx, r, class.SizeSettings(r.Params, bytes)); errors.Is(err, fault.Precondition) {
		return fault.New(fault.Unavailable, "%w", err) // a final error would claim that the volume does not exist
	} else if err != nil {
		return pool.WrapError(err, "grow volume %s", c.id)
	}
	r.SizeBytes = bytes
	return nil
}
