package publish

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Unpublish revokes a node's access to a volume and closes the node's sessions. An empty
// nodeID means all nodes. Unpublish succeeds if the volume is not published to the node.
// Nodes are matched by name only, because the addresses in nodeID might be outdated.
//
// Unpublish returns fault.NotFound if the volume does not exist or the node ID is invalid. It returns
// fault.Precondition while a process on this host can use a local volume.
func (pb *Publisher) Unpublish(ctx context.Context, volumeID, nodeID string) error {
	return pb.lockAndUnpublish(ctx, volumeID, nodeID, false)
}

// ForceUnpublish is like Unpublish, but kills the processes that use a local volume.
func (pb *Publisher) ForceUnpublish(ctx context.Context, volumeID, nodeID string) error {
	return pb.lockAndUnpublish(ctx, volumeID, nodeID, true)
}

func (pb *Publisher) lockAndUnpublish(ctx context.Context, volumeID, nodeID string, force bool) error {
	id, err := pb.pools.ParseVolumeID(volumeID)
	if err != nil {
		return err
	}
	var node volume.NodeID
	if nodeID != "" {
		if node, err = volume.ParseNodeID(nodeID); err != nil {
			return err
		}
	}
	return pb.pools.Change(op.Spec{What: "ControllerUnpublishVolume"}, id).Do(ctx, func(ctx context.Context) error {
		p, rec, err := pb.pools.Load(ctx, id, pool.AllowLocked) // ZFS does not encrypt properties
		if errors.Is(err, pool.ErrDuplicateUUID) {
			return nil // another volume has the same UUID and owns the export, so there is nothing to revoke
		}
		if fault.Kind(err) == fault.Precondition {
			return pb.unpublishDamaged(ctx, id, node.Name, force, err)
		}
		if err != nil {
			return err
		}
		nodes := rec.Nodes()
		if nodeID != "" {
			nodes = []string{node.Name}
		}
		if err := pb.unpublish(ctx, p, rec, nodes, force); err != nil {
			return err
		}
		pb.keys.RelockOrLog(ctx, rec)
		return nil
	})
}

// Revoke ends all publications of a valid volume, and removes any leftover export. The caller must have locked the volume.
func (pb *Publisher) Revoke(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	nodes := r.Nodes()
	err := pb.unpublish(ctx, p, r, nodes, false)
	if err == nil && len(nodes) > 0 { // a relock lists the whole pool
		pb.keys.RelockOrLog(ctx, r)
	}
	return err
}

// unpublishDamaged unpublishes a volume whose properties are invalid. An empty node name
// means all nodes.
//
// The export of such a volume can only be removed as a whole. If the volume is also published to
// another node, unpublishDamaged therefore changes nothing and returns why.
func (pb *Publisher) unpublishDamaged(ctx context.Context, id volume.ID, node string, force bool, why error) error {
	p, r, err := pb.pools.LoadForRemoval(ctx, id)
	if err != nil {
		return err
	}
	nodes := r.Nodes()
	if node != "" && slices.ContainsFunc(nodes, func(n string) bool { return n != node }) {
		return why
	}
	if _, known := pb.pools.Publications().UUID(id); !known && !volume.ValidUUID(r.UUID) && !pb.pools.WereAllRead() {
		// The volume's UUID is unknown, so its export cannot be found here. A reconcile removes such
		// an export, but only after it has read every pool. Return an error until that has happened.
		return fault.New(fault.Unavailable, "%w; the volume's export cannot be removed until every pool can be read", why)
	}
	if err := pb.Unexport(ctx, p, r); err != nil {
		return err
	}
	if err := pb.cfg.Local.Release(ctx, p, r, force); err != nil {
		return err
	}
	clear(r.Publications)
	return pb.removePublications(ctx, p, r, nodes, nodes)
}

// unpublish first revokes the nodes' access, and then removes the ZFS properties that record
// the publications. If the call is interrupted between these steps, the properties still
// exist, so a retry can finish the work.
func (pb *Publisher) unpublish(ctx context.Context, p *pool.Pool, r *record.Volume, nodes []string, force bool) error {
	exporter := pb.cfg.Exporters[r.Params.Protocol]
	if exporter == nil {
		return ProtocolDisabledError("volume "+r.ID.String(), r.Params.Protocol)
	}
	if err := pb.releaseLocal(ctx, p, r, nodes, force); err != nil {
		return err
	}
	var gone []string
	var addresses []netip.Addr
	for _, n := range nodes {
		if pub, ok := r.Publications[n]; ok {
			node, _ := volume.ParseNodeID(pub.NodeID) // an invalid ID has no addresses
			gone, addresses = append(gone, n), append(addresses, node.Addresses...)
			delete(r.Publications, n)
		}
	}
	v := exportOf(p, r)
	var err error
	if v.Grants, err = pb.grants(p, r); err != nil {
		return pb.adviseOnSharedDisk(p, err)
	}
	if r.Params.Kind() == volume.Disk && r.Dataset.KeyMissing() {
		// The zvol cannot be opened without its encryption key, so remove the export for all nodes.
		// After the key is loaded, a reconcile restores access for the nodes that still have a
		// publication.
		v.Grants = nil
	}
	if err := exporter.Ensure(ctx, v); err != nil {
		return err
	}
	if copier, ok := exporter.(export.Copier); ok {
		if err := copier.AwaitCopies(ctx, v, addresses); err != nil {
			return err
		}
	}
	if len(gone) > 0 {
		pb.recordUse(ctx, r)
	}
	return pb.removePublications(ctx, p, r, gone, nodes)
}

// recordUse only logs a failure, because a full pool must not keep a volume on its node. An older time makes a
// later claim wait at worst.
func (pb *Publisher) recordUse(ctx context.Context, r *record.Volume) {
	list, err := r.UseSettings(time.Now())
	if err == nil && len(list) > 0 {
		err = pb.cfg.ZFS.SetAll(ctx, r.Dataset.Name, list)
	}
	if err != nil {
		pb.pools.Log(r.ID).WithError(err).Warn("cannot record the volume's last use")
	}
}

// removePublications cleans up after access to a volume has been revoked. It removes the
// publication property of each node in gone, and the stored CHAP credentials of each node in nodes.
func (pb *Publisher) removePublications(ctx context.Context, p *pool.Pool, r *record.Volume, gone, nodes []string) error {
	for _, n := range gone {
		if err := pb.cfg.ZFS.Inherit(ctx, r.Dataset.Name, record.PublicationName(n)); err != nil {
			return pool.WrapError(err, "unpublish volume %s from %s", r.ID, n)
		}
	}
	if p.CHAP == volume.CHAPSecrets && volume.ValidUUID(r.UUID) {
		for _, n := range nodes {
			if err := pb.cfg.Secrets.Remove(r.UUID, n); err != nil {
				return err
			}
		}
	}
	pb.pools.Publications().Update(r)
	return nil
}

// Unexport removes the volume's export for all nodes.
func (pb *Publisher) Unexport(ctx context.Context, p *pool.Pool, rec *record.Volume) error {
	if other, err := pb.pools.OtherWithUUID(ctx, rec); err != nil || other != (volume.ID{}) {
		return err // if another volume has this UUID, it owns the export, so do not remove the export
	}
	exporters, err := pb.possibleExporters(rec)
	if err != nil {
		return err
	}
	if !volume.ValidUUID(rec.UUID) {
		return pb.unexportDamaged(ctx, rec, exporters)
	}
	for _, e := range exporters {
		if err := e.Ensure(ctx, exportOf(p, rec)); err != nil {
			return err
		}
	}
	return nil
}

// unexportDamaged removes the exports that a volume got before its UUID was damaged.
func (pb *Publisher) unexportDamaged(ctx context.Context, rec *record.Volume, exporters []export.Exporter) error {
	uuids, err := pb.exportedAs(ctx, rec)
	if err != nil {
		return err
	}
	for _, uuid := range uuids {
		for _, e := range exporters {
			if err := e.Remove(ctx, uuid); err != nil {
				return err
			}
		}
		pb.pools.Publications().Drop(uuid, rec.ID)
	}
	return nil
}
