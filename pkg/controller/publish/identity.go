package publish

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// WaitForUpgrade withholds the IDs of publications while areHostsUpgraded is false. A host of version 0.6.0 ignores
// these IDs, so it would shut the nodes out after a move or a failover. Call it before any other method.
func (pb *Publisher) WaitForUpgrade(areHostsUpgraded func() bool) {
	pb.areHostsUpgraded = areHostsUpgraded
}

// issuesIDs reports whether the next publication of a volume gets an ID. A volume never goes back to publications
// without one, because those would admit the sessions that have ended.
func (pb *Publisher) issuesIDs(r *record.Volume) bool {
	return r.LastPublication() > 0 || pb.areHostsUpgraded()
}

// identityFor keeps the identity of an existing publication, because its node may have staged the volume.
func (pb *Publisher) identityFor(r *record.Volume, node volume.NodeID) record.Identity {
	if have, isRepeated := r.Publications[node.Name]; isRepeated {
		return have.Identity
	}
	if !pb.issuesIDs(r) {
		return record.Identity{}
	}
	return r.NextIdentity(node, time.Now())
}

// releaseEndedLocks precedes a new publication. It only logs a failure, because most pods need no lock of an earlier one.
func (pb *Publisher) releaseEndedLocks(ctx context.Context, p *pool.Pool, r *record.Volume, next record.Identity, c export.Client) {
	keeper, keepsLocks := pb.cfg.Exporters[r.Params.Protocol].(export.LockKeeper)
	if hasOwnHandles := next.ID > 0 && next.HandlesOf == next.ID; !keepsLocks || !hasOwnHandles {
		return
	}
	v := exportOf(p, r)
	var err error
	if v.Grants, err = pb.grants(p, r); err == nil {
		err = keeper.ReleaseEnded(ctx, v, c)
	}
	if err != nil {
		pb.pools.Log(r.ID).WithError(err).WithField("node", c.Node.Name).Warn("cannot release the locks of an ended publication")
	}
}

// HasEnded reports whether a node's access to a disk has ended for good. It returns true only if this host serves the
// pool, and the disk's own properties prove the end. It takes no lock, and runs no command while the access continues.
func (pb *Publisher) HasEnded(ctx context.Context, access volume.Access) (bool, error) {
	id, err := pb.pools.ParseVolumeID(access.VolumeID)
	if err != nil {
		return false, fault.IgnoreNotFound(err)
	}
	p := pb.pools.Find(id.Pool)
	if p == nil || len(p.ImportState().Restored) == 0 || pb.pools.Publications().Continues(access) {
		return false, nil
	}
	return op.Get(ctx, pb.pools.ReadVolume("read a publication", id), func(ctx context.Context) (bool, error) {
		r, err := pb.findDisk(ctx, p, id, access.Serial)
		if r == nil {
			return false, err
		}
		return pb.issuesIDs(r) && r.HasEnded(access.Node, access.Publication), nil
	})
}

// NodeAccess reads a node's access from the volume's own properties. It fails unless this host serves the pool.
// A volume that does not exist is published to no node.
func (pb *Publisher) NodeAccess(ctx context.Context, volumeID, node string) (report.NodeAccess, error) {
	id, err := pb.pools.ParseVolumeID(volumeID)
	if err != nil {
		return report.NodeAccess{}, err
	}
	return op.Get(ctx, pb.pools.ReadVolume("read a publication", id), func(ctx context.Context) (a report.NodeAccess, _ error) {
		_, r, err := pb.pools.Load(ctx, id, pool.AllowLocked)
		if err != nil {
			return report.NodeAccess{ShutsOut: true}, fault.IgnoreNotFound(err)
		}
		for name, publication := range r.Publications {
			a.IsPublished, a.IsLocal = a.IsPublished || name == node, a.IsLocal || publication.IsLocal()
		}
		a.ShutsOut = pb.issuesIDs(r)
		return a, nil
	})
}

// findDisk returns the volume with a serial, or nil. It includes the volumes in the trash.
func (pb *Publisher) findDisk(ctx context.Context, p *pool.Pool, id volume.ID, serial string) (*record.Volume, error) {
	_, r, err := pb.pools.Load(ctx, id, pool.AllowLocked)
	if err != nil && !errors.Is(err, fault.NotFound) {
		return nil, err
	}
	if err == nil && r.ExportID == serial {
		return r, nil
	}
	deleted := p.Index.ListTombstones()
	if i := slices.IndexFunc(deleted, func(r *record.Volume) bool { return r.ExportID == serial }); i >= 0 {
		return deleted[i], nil
	}
	return nil, nil
}
