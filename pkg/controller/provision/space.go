package provision

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// demand describes a new volume in enough detail to compute the space that its creation needs.
type demand struct {
	params class.Params
	bytes  int64
	// source is nil for an empty volume.
	source *origin
}

// copiedBytes returns the space of the data in a full copy.
func (d demand) copiedBytes() int64 {
	return d.source.data * max(class.ParseBytes(d.params.ZFS["copies"]), 1)
}

// needs returns the most space that the creation takes from each pool at any moment.
func (c creation) needs(ctx context.Context) (room.Needs, error) {
	d, p := c.attempt.demand, c.pools.Find(c.id.Pool)
	reserved, err := room.ReservedBytes(ctx, c.cfg.Host, p, d.params, d.bytes)
	needs := room.Needs{p: reserved}
	if d.source == nil {
		return needs, err
	}
	if d.params.Full {
		// The received snapshot holds the data, so the reservation does not cover the data yet.
		needs[p] += d.copiedBytes()
	}
	if d.source.snapshotBytes > 0 {
		needs[c.pools.Find(d.source.pool)] += d.source.snapshotBytes
	}
	return needs, err
}

// runWithRoom calls run, and evicts deleted volumes if the new volume needs their space.
func (c creation) runWithRoom(ctx context.Context) (v volume.Volume, err error) {
	run := func() (err error) {
		*c.attempt = attempt{}
		defer func() { c.attempt.lease.End() }()
		v, err = c.run(ctx)
		return err
	}
	err = c.provisioner.guard.WithRoom(ctx, func() error {
		err := run()
		if !c.Params.Encrypted || !errors.Is(err, zfs.ErrNoSpace) {
			return err
		}
		// An encrypted volume begins in IncomingDir.
		if wasStale, failure := c.provisioner.guard.LiftStaleQuota(ctx, c.pools.Find(c.id.Pool)); failure != nil || !wasStale {
			return errors.Join(err, failure)
		}
		return run()
	}, c.needs)
	return v, err
}

// beginCopy takes the lease of a full copy, and returns the context in which the copy must run.
func (c creation) beginCopy(ctx context.Context, p *pool.Pool, o *origin) (context.Context, error) {
	needs, err := c.needs(ctx)
	if err != nil {
		return nil, err
	}
	guard, whole := c.provisioner.guard, p.Incoming(c.id)
	job := room.Job{Pool: p, Key: "the copy " + c.id.String(), Bytes: needs[p], MostBytes: needs[p], Datasets: []string{zfs.PartialName(whole), whole}}
	if source := c.pools.Find(o.pool); source != p && needs[source] > 0 {
		err = guard.Check(ctx, room.Job{Pool: source, Bytes: needs[source]}, &room.Plan{})
	}
	// Other disks or another compression can make the copy smaller than its source, so only an attempt can tell.
	if err == nil && (o.pool != p.Name || o.params.ZFS["compression"] != c.Properties["compression"]) {
		if err = guard.Check(ctx, job, &room.Plan{}); fault.Kind(err) == fault.Exhausted {
			job.Bytes, err = job.Bytes-c.attempt.demand.copiedBytes(), nil
		}
	}
	if err == nil {
		ctx, c.attempt.lease, err = guard.Begin(ctx, job)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot copy %s to volume %s: %w", o.label, c.id, err)
	}
	return ctx, nil
}
