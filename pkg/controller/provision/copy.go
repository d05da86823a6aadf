package provision

import (
	"context"
	"errors"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// copyTimeout limits a full copy, whose duration depends on the amount of data.
const copyTimeout = 7 * 24 * time.Hour

// createFullCopy creates a volume that contains an independent copy of the source's data.
// Copying can take hours, and a retry resumes an interrupted copy. The dataset is renamed
// into place only when the copy is complete, so an incomplete copy never appears as a
// volume.
func (c creation) createFullCopy(ctx context.Context, p *pool.Pool, o *origin) (volume.Volume, error) {
	v, found, err := c.resolveCopyConflict(ctx, p)
	if found || err != nil {
		return v, err
	}
	if source := c.pools.Find(o.pool); source != p && c.cfg.Movable != nil {
		// `zfs send` keeps the source pool busy, so a drain must wait for this copy. A drain that
		// started before the counter was raised can miss the copy. The empty read below detects
		// this case, because a draining pool refuses all calls.
		defer source.BeginOutgoingCopy()()
		if err := c.pools.Read("CreateVolume", o.pool).Do(ctx, func(context.Context) error { return nil }); err != nil {
			return volume.Volume{}, err
		}
	}
	leased, err := c.beginCopy(ctx, p, o)
	if err != nil {
		return volume.Volume{}, err
	}
	if err := c.attempt.lease.Explain(c.transfer(leased, p, o)); err != nil {
		return volume.Volume{}, err
	}
	if c, err = c.withSourceSize(o); err != nil {
		return volume.Volume{}, err
	}
	from, to := p.Incoming(c.id), p.Dataset(c.id.Component)
	_, name, _ := zfs.CutSnapshot(o.snapshot)
	if err := c.cfg.ZFS.Destroy(ctx, from+"@"+name); err != nil && !errors.Is(err, zfs.ErrNotExist) {
		return volume.Volume{}, pool.WrapError(err, "destroy the received snapshot of copy %s", from)
	}
	if err := c.cfg.ZFS.Rename(ctx, from, to); err != nil {
		return volume.Volume{}, pool.WrapError(err, "rename the finished copy %s", from)
	}
	p.Index.CompleteCopy(c.id)
	c.destroyCopySnapshot(ctx)
	return c.finish(ctx, p, to)
}

// transfer copies the source into IncomingDir. It is canceled if the provisioner stops or the new
// volume is deleted.
func (c creation) transfer(ctx context.Context, p *pool.Pool, o *origin) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.provisioner.stopping, func() {
		cancel(fault.New(fault.Unavailable, "the driver is stopping: retry to resume the copy"))
	})()
	p.Index.BeginCopy(c.id, func() {
		cancel(fault.New(fault.Aborted, "volume %s was deleted before its copy finished", c.id))
	})
	defer p.Index.EndCopy(c.id)
	if o.snapshot == "" {
		c.attempt.copySource = o
		if err := c.snapshotForCopy(ctx, p, o); err != nil {
			return err
		}
		var end func()
		ctx, end = c.provisioner.guard.WatchSnapshot(ctx, c.pools.Find(o.pool), o.snapshot)
		defer end()
	}
	// Compute the size again, this time from the snapshot. The snapshot can contain more data
	// than the source volume currently does.
	c, err := c.withSourceSize(o)
	if err == nil {
		err = pool.RetryBusy(ctx, c.id, func() error { return c.receive(ctx, p, o) })
	}
	if why := context.Cause(ctx); err != nil && fault.Kind(why) != nil {
		return why
	}
	return err
}

// resolveCopyConflict returns the volume and true if it already exists. Otherwise it ensures
// that the dataset name is free.
func (c creation) resolveCopyConflict(ctx context.Context, p *pool.Pool) (volume.Volume, bool, error) {
	d, err := c.cfg.ZFS.Get(ctx, p.Dataset(c.id.Component))
	if errors.Is(err, zfs.ErrNotExist) {
		return volume.Volume{}, false, nil
	}
	if err != nil {
		return volume.Volume{}, false, pool.WrapError(err, "read volume %s", c.id)
	}
	if r, ours := record.Read(c.id, d); ours {
		v, err := c.reuseExisting(ctx, p, r)
		return v, true, err
	}
	return volume.Volume{}, false, c.removePartial(ctx, d)
}

// snapshotForCopy creates the temporary snapshot of the source volume. If the snapshot
// already exists and copying has started, the snapshot is reused so that the copy can
// resume. If copying never started, the existing snapshot comes from an abandoned request
// and is replaced.
func (c creation) snapshotForCopy(ctx context.Context, p *pool.Pool, o *origin) error {
	spec := op.Spec{
		What: "CreateVolume", Shared: []string{c.from.volume.String()},
		Detached: true, Timeout: c.cfg.Operation, Wait: pool.LockWait,
	}
	return c.pools.Operation(o.pool, spec).Do(ctx, func(ctx context.Context) error {
		_, rec, err := c.pools.Load(ctx, c.from.volume, pool.OnlyUsable) // reload, in case the source was deleted before it was locked
		if err != nil {
			return err
		}
		o.bytes, o.claimed = rec.SizeBytes, rec.ClaimedBytes() // the source may have been expanded before it was locked
		full := rec.Dataset.Name + "@" + record.CopyName(c.id)
		d, err := c.cfg.ZFS.Get(ctx, full)
		if err == nil {
			begun, err := c.hasStartedCopy(ctx, p)
			if err != nil {
				return err
			}
			if begun {
				o.setSnapshot(d)
				return nil
			}
			if err := c.cfg.ZFS.DestroyDeferred(ctx, full); err != nil {
				return pool.WrapError(err, "destroy the snapshot %s", full)
			}
		} else if !errors.Is(err, zfs.ErrNotExist) {
			return pool.WrapError(err, "read snapshot %s", full)
		}
		if err := c.cfg.ZFS.Snapshot(ctx, record.HiddenSnapshotSpec(full)); err != nil {
			return pool.WrapError(err, "take the snapshot %s", full)
		}
		if d, err = c.cfg.ZFS.Get(ctx, full); err != nil {
			return pool.WrapError(err, "read snapshot %s", full)
		}
		o.setSnapshot(d)
		return nil
	})
}

// hasStartedCopy reports whether IncomingDir holds a partial or complete copy for this
// volume.
func (c creation) hasStartedCopy(ctx context.Context, p *pool.Pool) (bool, error) {
	whole := p.Incoming(c.id)
	for _, name := range []string{whole, zfs.PartialName(whole)} {
		_, err := c.cfg.ZFS.Get(ctx, name)
		if err == nil {
			return true, nil
		}
		if !errors.Is(err, zfs.ErrNotExist) && !errors.Is(err, zfs.ErrNoParent) {
			return false, pool.WrapError(err, "read the copy %s", name)
		}
	}
	return false, nil
}

// receive copies the data and sets all properties of the new volume.
func (c creation) receive(ctx context.Context, p *pool.Pool, o *origin) error {
	spec, err := c.cloneSpec(p, o, c.attempt.newUUID())
	if err != nil {
		return err
	}
	spec.Name = p.Incoming(c.id)
	err = c.addCopyKey(ctx, &spec)
	defer clear(spec.Key)
	if err != nil {
		return err
	}
	err = c.cfg.ZFS.Copy(ctx, o.snapshot, spec)
	if errors.Is(err, zfs.ErrNoParent) {
		if err := c.pools.CreateContainer(ctx, p.Dataset(record.IncomingDir)); err != nil {
			return err
		}
		err = c.cfg.ZFS.Copy(ctx, o.snapshot, spec)
	}
	if errors.Is(err, zfs.ErrExists) {
		var same bool
		if same, err = c.hasMatchingCopy(ctx, p, o); err != nil || same {
			return err
		}
		if err := p.DropIncoming(ctx, c.id); err != nil {
			return err
		}
		err = c.cfg.ZFS.Copy(ctx, o.snapshot, spec)
	}
	return pool.WrapError(err, "copy %s to volume %s", o.label, c.id)
}

// hasMatchingCopy reports whether the existing copy in IncomingDir matches this request. The
// copy was made by an earlier call.
func (c creation) hasMatchingCopy(ctx context.Context, p *pool.Pool, o *origin) (bool, error) {
	d, err := c.cfg.ZFS.Get(ctx, p.Incoming(c.id))
	if err != nil {
		return false, pool.WrapError(err, "read the copy %s", p.Incoming(c.id))
	}
	r, ours := record.Read(c.id, d)
	isReadable := ours && r.Err == nil
	same := isReadable && c.difference(r) == "" && r.Source.GUID == o.guid
	if same {
		c.attempt.uuid = r.UUID // this call takes over the existing copy, including its UUID
	}
	return same, nil
}

// destroyCopySnapshot destroys the temporary snapshot of the source volume. This works even
// if the source volume was deleted during the copy and is now a tombstone. A failure is only
// logged, because the next reconcile tries again.
func (c creation) destroyCopySnapshot(ctx context.Context) {
	o := c.attempt.copySource
	if o == nil {
		return
	}
	c.attempt.copySource = nil
	source := c.pools.Find(o.pool)
	full := source.Index.CurrentDataset(o.uuid, o.dataset) + "@" + record.CopyName(c.id)
	if err := c.cfg.ZFS.DestroyDeferred(ctx, full); err != nil && !errors.Is(err, zfs.ErrNotExist) && !errors.Is(err, zfs.ErrNoParent) {
		c.pools.Log(c.id).WithError(err).WithField("snapshot", full).Warn("cannot destroy the temporary snapshot of a copy, will retry")
		return
	}
	c.destroyer.DestroyUnusedTombstones(ctx, source, o.uuid)
}
