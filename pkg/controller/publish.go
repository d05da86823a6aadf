package controller

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// PublishRequest holds the arguments of Publish.
type PublishRequest struct {
	VolumeID, NodeID string
	Capability       volume.Capability
	ReadOnly         bool
	Secrets          map[string]string
}

// Publish exports a volume to one node and returns the publish context. It is idempotent. If
// the node's addresses have changed, they replace the old addresses.
//
// It returns fault.NotFound for an unknown volume or node, and fault.Exists if the node
// already has an incompatible publication. It returns fault.Precondition if another node's
// publication conflicts.
func (s *Service) Publish(ctx context.Context, r PublishRequest) (map[string]string, error) {
	id, err := s.pools.ParseVolumeID(r.VolumeID)
	if err != nil {
		return nil, err
	}
	node, err := s.parseNode(r.NodeID)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, s.pools.Change(op.Spec{What: "ControllerPublishVolume"}, id), func(ctx context.Context) (map[string]string, error) {
		p, rec, err := s.pools.Load(ctx, id, pool.OnlyUsable)
		if err != nil {
			return nil, err
		}
		return s.publish(ctx, p, rec, node, r)
	})
}

// parseNode parses a node id and checks its addresses against NodeNetworks.
func (s *Service) parseNode(id string) (volume.NodeID, error) {
	node, err := volume.ParseNodeID(id)
	if err != nil {
		return node, err
	}
	for _, a := range node.Addresses {
		if len(s.cfg.NodeNetworks) > 0 && !slices.ContainsFunc(s.cfg.NodeNetworks, func(n netip.Prefix) bool { return n.Contains(a) }) {
			return node, fault.New(fault.NotFound, "node %s is unknown: its address %s is outside nodeNetworks", node.Name, a)
		}
	}
	return node, nil
}

func (s *Service) publish(ctx context.Context, p *pool.Pool, rec *record.Volume, node volume.NodeID, req PublishRequest) (map[string]string, error) {
	protocol := rec.Params.Protocol
	exporter := s.cfg.Exporters[protocol]
	if exporter == nil {
		return nil, protocolDisabledError("volume "+rec.ID.String(), protocol)
	}
	if err := class.CheckCapability(protocol, req.Capability); err != nil {
		return nil, err
	}
	wanted := record.Publication{NodeID: node.String(), Mode: req.Capability.Mode, Type: req.Capability.Type, ReadOnly: req.ReadOnly}
	if have := rec.Publications[node.Name].Mode; have.Canonical() == wanted.Mode.Canonical() {
		wanted.Mode = have // use the stored mode, so that a repeated request returns the same publish context
	}
	if err := rec.CheckPublication(node.Name, wanted); err != nil {
		return nil, err
	}
	_, repeated := rec.Publications[node.Name]
	if err := s.checkParentForPublish(ctx, p, rec, !repeated && !wanted.IsReadOnly()); err != nil {
		return nil, err
	}
	var share string
	if volume.KindOf(protocol) == volume.Filesystem {
		var err error
		if share, err = shareFor(ctx, p, rec, exporter, node, req.Capability); err != nil {
			return nil, err
		}
	}
	done, err := s.keys.Use(ctx, rec)
	if err != nil {
		return nil, err
	}
	defer done()
	// Without a master key, fail before the publication is stored. EarlierKeyUser treats any
	// iSCSI publication as proof that the pool has already used a master key.
	if _, err := s.masterKey(p); err != nil && rec.Params.HasCredentials() {
		return nil, err
	}
	if rec.Params.HasCredentials() && p.CHAP == chap.Secrets {
		c, err := chap.FromSecrets(req.Secrets)
		if err != nil {
			return nil, err
		}
		if err := s.cfg.Secrets.Put(rec.UUID, node.Name, c); err != nil {
			return nil, err
		}
	}
	format, learned, err := s.formatRule(ctx, rec, node.Name, wanted)
	if err != nil {
		return nil, err
	}
	if rec.Publications[node.Name] != wanted {
		setting, err := wanted.Setting(node.Name)
		if err != nil {
			return nil, err
		}
		if err := s.storePublication(ctx, rec, setting, learned); err != nil {
			return nil, pool.WrapError(err, "publish volume %s to %s", rec.ID, node.Name)
		}
		rec.Publications[node.Name] = wanted
	}
	if err := s.mountAndExport(ctx, p, rec, exporter); err != nil {
		return nil, err
	}
	return s.publishContext(p, rec, node.Name, share, wanted, format), nil
}

// storePublication writes the ZFS property that records a publication. The same command
// writes any additional properties that the caller passes.
//
// A clone is created with canmount=noauto, because zfs-clone(8) would otherwise mount it.
// storePublication changes the value to canmount=on, so that a published volume is mounted
// at boot before the NFS server starts.
func (s *Service) storePublication(ctx context.Context, r *record.Volume, publication zfs.Setting, others []zfs.Setting) error {
	if v, _ := r.Dataset.Own("canmount"); v == "noauto" {
		others = append(others, zfs.Setting{Name: "canmount", Value: "on"})
	}
	if len(others) == 0 {
		return s.cfg.ZFS.Set(ctx, r.Dataset.Name, publication)
	}
	return s.cfg.ZFS.SetAll(ctx, r.Dataset.Name, append(others, publication))
}

// mountAndExport mounts the volume if it uses NFS, and then calls ensureExport.
func (s *Service) mountAndExport(ctx context.Context, p *pool.Pool, r *record.Volume, e export.Exporter) error {
	if r.Params.Kind() == volume.Filesystem {
		if _, err := p.EnsureMounted(ctx, r); err != nil {
			return err
		}
	}
	return s.ensureExport(ctx, p, r, e)
}

// ensureExport updates the volume's export to match its publications. An NFS volume must
// already be mounted.
func (s *Service) ensureExport(ctx context.Context, p *pool.Pool, r *record.Volume, e export.Exporter) error {
	v := exportOf(p, r)
	var err error
	if v.Grants, err = s.grants(p, r); err != nil {
		return err
	}
	s.pools.Publications().Update(r)
	return e.Ensure(ctx, v)
}

// grants returns an export.Grant for each node to which the volume is published. If a node's
// CHAP credentials are missing, the node is omitted and gets no access.
func (s *Service) grants(p *pool.Pool, r *record.Volume) ([]export.Grant, error) {
	var list []export.Grant
	for _, name := range r.Nodes() {
		g, err := grantOf(r, name, s.cfg.Naming)
		if err != nil {
			return nil, err
		}
		if r.Params.HasCredentials() {
			ok, err := s.addCredentials(p, r, &g)
			if err != nil {
				return nil, err
			}
			if !ok {
				s.cfg.Log.WithField("volume", r.ID.String()).WithField("node", name).
					Error("CHAP credentials are missing: the node has no access until the volume is published again")
				continue
			}
		}
		list = append(list, g)
	}
	return list, nil
}

// addCredentials sets the CHAP credentials of a grant. It returns false if the pool uses
// CHAP mode "secrets" and the credentials are not stored on this host.
func (s *Service) addCredentials(p *pool.Pool, r *record.Volume, g *export.Grant) (bool, error) {
	switch p.CHAP {
	case chap.None:
		return true, nil
	case chap.Secrets:
		c, ok, err := s.cfg.Secrets.Get(r.UUID, g.Node)
		if err != nil || !ok {
			return false, err
		}
		g.CHAP = &c
	default:
		master, err := s.masterKey(p)
		if err != nil {
			return false, err
		}
		c := chap.Derive(chap.NodeKey(master, g.Node), g.Node, r.UUID)
		g.CHAP = &c
	}
	return true, nil
}

// publishContext returns the details that the node needs to connect to the volume. The
// server addresses come from the current configuration.
func (s *Service) publishContext(p *pool.Pool, r *record.Volume, node, share string, pub record.Publication, format volume.Format) map[string]string {
	c := volume.PublishContext{Protocol: r.Params.Protocol, ReadOnly: pub.IsReadOnly(), Mode: pub.Mode}
	if r.Params.Kind() == volume.Filesystem {
		c.Server = p.Addresses[0].String()
		c.Share = share
		return c.Map()
	}
	c.IQN = s.cfg.Naming.Target(r.UUID)
	for _, a := range p.Endpoints(c.Protocol) {
		c.Portals = append(c.Portals, a.String())
	}
	c.LUN = volume.LUN
	c.Serial = r.UUID
	c.Initiator = s.cfg.Naming.Initiator(node)
	c.CHAP = p.CHAP
	c.Format, c.Root = format, r.NewRoot()
	return c.Map()
}

// Unpublish revokes a node's access to a volume and closes the node's sessions. An empty
// nodeID means all nodes. Unpublish succeeds if the volume is not published to the node.
// Nodes are matched by name only, because the addresses in nodeID might be outdated.
//
// Unpublish returns fault.NotFound if the volume does not exist or the node id is invalid.
func (s *Service) Unpublish(ctx context.Context, volumeID, nodeID string) error {
	id, err := s.pools.ParseVolumeID(volumeID)
	if err != nil {
		return err
	}
	var node volume.NodeID
	if nodeID != "" {
		if node, err = volume.ParseNodeID(nodeID); err != nil {
			return err
		}
	}
	return s.pools.Change(op.Spec{What: "ControllerUnpublishVolume"}, id).Do(ctx, func(ctx context.Context) error {
		p, rec, err := s.pools.Load(ctx, id, pool.AllowLocked) // ZFS does not encrypt properties
		if errors.Is(err, pool.ErrDuplicateUUID) {
			return nil // another volume has the same uuid and owns the export, so there is nothing to revoke
		}
		if fault.Kind(err) == fault.Precondition {
			return s.unpublishDamaged(ctx, id, node.Name, err)
		}
		if err != nil {
			return err
		}
		nodes := rec.Nodes()
		if nodeID != "" {
			nodes = []string{node.Name}
		}
		if err := s.unpublish(ctx, p, rec, nodes); err != nil {
			return err
		}
		s.keys.RelockOrLog(ctx, rec)
		return nil
	})
}

// unpublishDamaged unpublishes a volume whose properties are invalid. An empty node name
// means all nodes.
//
// The export of such a volume can only be removed as a whole. If the volume is also
// published to another node, unpublishDamaged therefore changes nothing and returns the
// error that the caller passed in.
func (s *Service) unpublishDamaged(ctx context.Context, id volume.ID, node string, why error) error {
	p, r, err := s.pools.LoadForRemoval(ctx, id)
	if err != nil {
		return err
	}
	nodes := r.Nodes()
	if node != "" && slices.ContainsFunc(nodes, func(n string) bool { return n != node }) {
		return why
	}
	if _, known := s.pools.Publications().UUID(id); !known && !volume.ValidUUID(r.UUID) && !s.pools.WereAllRead() {
		// The volume's uuid is unknown, so its export cannot be found here. A reconcile removes such
		// an export, but only after it has read every pool. Return an error until that has happened.
		return fault.New(fault.Unavailable, "%w; the volume's export cannot be removed until every pool can be read", why)
	}
	if err := s.unexport(ctx, p, r); err != nil {
		return err
	}
	clear(r.Publications)
	return s.removePublications(ctx, p, r, nodes, nodes)
}

// unpublish first revokes the nodes' access, and then removes the ZFS properties that record
// the publications. If the call is interrupted between these steps, the properties still
// exist, so a retry can finish the work.
func (s *Service) unpublish(ctx context.Context, p *pool.Pool, r *record.Volume, nodes []string) error {
	exporter := s.cfg.Exporters[r.Params.Protocol]
	if exporter == nil {
		return protocolDisabledError("volume "+r.ID.String(), r.Params.Protocol)
	}
	var gone []string
	for _, n := range nodes {
		if _, ok := r.Publications[n]; ok {
			gone = append(gone, n)
			delete(r.Publications, n)
		}
	}
	v := exportOf(p, r)
	var err error
	if v.Grants, err = s.grants(p, r); err != nil {
		return err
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
	return s.removePublications(ctx, p, r, gone, nodes)
}

// removePublications cleans up after access to a volume has been revoked. It removes the
// publication property of each node in the list "gone". It removes the stored CHAP
// credentials of each node in the list "nodes".
func (s *Service) removePublications(ctx context.Context, p *pool.Pool, r *record.Volume, gone, nodes []string) error {
	for _, n := range gone {
		if err := s.cfg.ZFS.Inherit(ctx, r.Dataset.Name, record.PublicationName(n)); err != nil {
			return pool.WrapError(err, "unpublish volume %s from %s", r.ID, n)
		}
	}
	if p.CHAP == chap.Secrets && volume.ValidUUID(r.UUID) {
		for _, n := range nodes {
			if err := s.cfg.Secrets.Remove(r.UUID, n); err != nil {
				return err
			}
		}
	}
	s.pools.Publications().Update(r)
	return nil
}
