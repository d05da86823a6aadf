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
	id, err := s.parseVolumeID(r.VolumeID)
	if err != nil {
		return nil, err
	}
	node, err := s.parseNode(r.NodeID)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, s.change(op.Spec{What: "ControllerPublishVolume"}, id), func(ctx context.Context) (map[string]string, error) {
		p, rec, err := s.load(ctx, id, usable)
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

func (s *Service) publish(ctx context.Context, p *pool, rec *record, node volume.NodeID, req PublishRequest) (map[string]string, error) {
	protocol := rec.params.Protocol
	exporter := s.cfg.Exporters[protocol]
	if exporter == nil {
		return nil, protocolDisabledError("volume "+rec.id.String(), protocol)
	}
	if err := class.CheckCapability(protocol, req.Capability); err != nil {
		return nil, err
	}
	wanted := publication{NodeID: node.String(), Mode: req.Capability.Mode, Type: req.Capability.Type, ReadOnly: req.ReadOnly}
	if have := rec.publications[node.Name].Mode; have.Canonical() == wanted.Mode.Canonical() {
		wanted.Mode = have // use the stored mode, so that a repeated request returns the same publish context
	}
	if err := rec.checkPublication(node.Name, wanted); err != nil {
		return nil, err
	}
	_, repeated := rec.publications[node.Name]
	if err := s.checkParentForPublish(ctx, p, rec, !repeated && !wanted.isReadOnly()); err != nil {
		return nil, err
	}
	var share string
	if volume.KindOf(protocol) == volume.Filesystem {
		var err error
		if share, err = shareFor(ctx, p, rec, exporter, node, req.Capability); err != nil {
			return nil, err
		}
	}
	done, err := s.useKey(ctx, rec)
	if err != nil {
		return nil, err
	}
	defer done()
	// Without a master key, fail before the publication is stored. EarlierKeyUser treats any
	// iSCSI publication as proof that the pool has already used a master key.
	if _, err := s.masterKey(p); err != nil && rec.params.HasCredentials() {
		return nil, err
	}
	if rec.params.HasCredentials() && p.CHAP == chap.Secrets {
		c, err := chap.FromSecrets(req.Secrets)
		if err != nil {
			return nil, err
		}
		if err := s.cfg.Secrets.Put(rec.uuid, node.Name, c); err != nil {
			return nil, err
		}
	}
	format, learned, err := s.formatRule(ctx, rec, node.Name, wanted)
	if err != nil {
		return nil, err
	}
	if rec.publications[node.Name] != wanted {
		setting, err := wanted.setting(node.Name)
		if err != nil {
			return nil, err
		}
		if err := s.storePublication(ctx, rec, setting, learned); err != nil {
			return nil, wrapZFSError(err, "publish volume %s to %s", rec.id, node.Name)
		}
		rec.publications[node.Name] = wanted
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
func (s *Service) storePublication(ctx context.Context, r *record, publication zfs.Setting, others []zfs.Setting) error {
	if v, _ := r.dataset.Own("canmount"); v == "noauto" {
		others = append(others, zfs.Setting{Name: "canmount", Value: "on"})
	}
	if len(others) == 0 {
		return s.cfg.ZFS.Set(ctx, r.dataset.Name, publication)
	}
	return s.cfg.ZFS.SetAll(ctx, r.dataset.Name, append(others, publication))
}

// checkPublication returns an error if a new publication conflicts with an existing one.
func (r *record) checkPublication(node string, wanted publication) error {
	if have, ok := r.publications[node]; ok {
		switch {
		case have.Mode != wanted.Mode:
			return fault.New(fault.Exists, "volume %s is published to %s with access mode %s, but the request has %s: unpublish it first", r.id, node, have.Mode, wanted.Mode)
		case have.Type != wanted.Type:
			return fault.New(fault.Exists, "volume %s is published to %s with access type %s, but the request has %s: unpublish it first", r.id, node, have.Type, wanted.Type)
		case have.ReadOnly != wanted.ReadOnly:
			return fault.New(fault.Exists, "volume %s is published to %s with readonly=%t, but the request has readonly=%t: unpublish it first", r.id, node, have.ReadOnly, wanted.ReadOnly)
		}
	}
	for _, other := range r.nodes() {
		if other == node {
			continue
		}
		have := r.publications[other]
		if !have.Mode.MultiNode() || !wanted.Mode.MultiNode() {
			return fault.New(fault.Precondition, "volume %s is published to node %s (%s): unpublish it there first", r.id, other, have.Mode)
		}
		if !wanted.isReadOnly() && !have.isReadOnly() && (wanted.Mode == volume.MultiNodeSingleWriter || have.Mode == volume.MultiNodeSingleWriter) {
			return fault.New(fault.Precondition, "volume %s is published to node %s for writing (%s): publish it read-only, or unpublish it there first", r.id, other, have.Mode)
		}
		// A disk filesystem cannot be shared while any node writes to it.
		if r.params.Kind() == volume.Disk && (wanted.Type == volume.Mount || have.Type == volume.Mount) && !(wanted.isReadOnly() && have.isReadOnly()) {
			return fault.New(fault.Precondition, "volume %s is published to node %s: nodes can share a filesystem over %s only if all of them use it read-only", r.id, other, r.params.Protocol)
		}
	}
	return nil
}

// mountAndExport mounts the volume if it uses NFS, and then calls ensureExport.
func (s *Service) mountAndExport(ctx context.Context, p *pool, r *record, e export.Exporter) error {
	if r.params.Kind() == volume.Filesystem {
		if _, err := s.ensureMounted(ctx, p, r); err != nil {
			return err
		}
	}
	return s.ensureExport(ctx, p, r, e)
}

// ensureExport updates the volume's export to match its publications. An NFS volume must
// already be mounted.
func (s *Service) ensureExport(ctx context.Context, p *pool, r *record, e export.Exporter) error {
	v := exportOf(p, r)
	var err error
	if v.Grants, err = s.grants(p, r); err != nil {
		return err
	}
	s.publications().update(r)
	return e.Ensure(ctx, v)
}

// grants returns an export.Grant for each node to which the volume is published. If a node's
// CHAP credentials are missing, the node is omitted and gets no access.
func (s *Service) grants(p *pool, r *record) ([]export.Grant, error) {
	var list []export.Grant
	for _, name := range r.nodes() {
		g, err := grantOf(r, name, s.cfg.Naming)
		if err != nil {
			return nil, err
		}
		if r.params.HasCredentials() {
			ok, err := s.addCredentials(p, r, &g)
			if err != nil {
				return nil, err
			}
			if !ok {
				s.cfg.Log.WithField("volume", r.id.String()).WithField("node", name).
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
func (s *Service) addCredentials(p *pool, r *record, g *export.Grant) (bool, error) {
	switch p.CHAP {
	case chap.None:
		return true, nil
	case chap.Secrets:
		c, ok, err := s.cfg.Secrets.Get(r.uuid, g.Node)
		if err != nil || !ok {
			return false, err
		}
		g.CHAP = &c
	default:
		master, err := s.masterKey(p)
		if err != nil {
			return false, err
		}
		c := chap.Derive(chap.NodeKey(master, g.Node), g.Node, r.uuid)
		g.CHAP = &c
	}
	return true, nil
}

// publishContext returns the details that the node needs to connect to the volume. The
// server addresses come from the current configuration.
func (s *Service) publishContext(p *pool, r *record, node, share string, pub publication, format volume.Format) map[string]string {
	c := volume.PublishContext{Protocol: r.params.Protocol, ReadOnly: pub.isReadOnly(), Mode: pub.Mode}
	if r.params.Kind() == volume.Filesystem {
		c.Server = p.Addresses[0].String()
		c.Share = share
		return c.Map()
	}
	c.IQN = s.cfg.Naming.Target(r.uuid)
	for _, a := range p.endpoints(c.Protocol) {
		c.Portals = append(c.Portals, a.String())
	}
	c.LUN = volume.LUN
	c.Serial = r.uuid
	c.Initiator = s.cfg.Naming.Initiator(node)
	c.CHAP = p.CHAP
	c.Format, c.Root = format, r.newRoot()
	return c.Map()
}

// Unpublish revokes a node's access to a volume and closes the node's sessions. An empty
// nodeID means all nodes. Unpublish succeeds if the volume is not published to the node.
// Nodes are matched by name only, because the addresses in nodeID might be outdated.
//
// Unpublish returns fault.NotFound if the volume does not exist or the node id is invalid.
func (s *Service) Unpublish(ctx context.Context, volumeID, nodeID string) error {
	id, err := s.parseVolumeID(volumeID)
	if err != nil {
		return err
	}
	var node volume.NodeID
	if nodeID != "" {
		if node, err = volume.ParseNodeID(nodeID); err != nil {
			return err
		}
	}
	return s.change(op.Spec{What: "ControllerUnpublishVolume"}, id).Do(ctx, func(ctx context.Context) error {
		p, rec, err := s.load(ctx, id, allowLocked) // ZFS does not encrypt properties
		if errors.Is(err, errDuplicateUUID) {
			return nil // another volume has the same uuid and owns the export, so there is nothing to revoke
		}
		if fault.Kind(err) == fault.Precondition {
			return s.unpublishDamaged(ctx, id, node.Name, err)
		}
		if err != nil {
			return err
		}
		nodes := rec.nodes()
		if nodeID != "" {
			nodes = []string{node.Name}
		}
		if err := s.unpublish(ctx, p, rec, nodes); err != nil {
			return err
		}
		s.relockOrLog(ctx, rec)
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
	p, r, err := s.loadForDelete(ctx, id)
	if err != nil {
		return err
	}
	nodes := r.nodes()
	if node != "" && slices.ContainsFunc(nodes, func(n string) bool { return n != node }) {
		return why
	}
	if _, known := s.publications().uuid(id); !known && !volume.ValidUUID(r.uuid) && !s.wereAllRead() {
		// The volume's uuid is unknown, so its export cannot be found here. A reconcile removes such
		// an export, but only after it has read every pool. Return an error until that has happened.
		return fault.New(fault.Unavailable, "%w; the volume's export cannot be removed until every pool can be read", why)
	}
	if err := s.unexport(ctx, p, r); err != nil {
		return err
	}
	clear(r.publications)
	return s.removePublications(ctx, p, r, nodes, nodes)
}

// unpublish first revokes the nodes' access, and then removes the ZFS properties that record
// the publications. If the call is interrupted between these steps, the properties still
// exist, so a retry can finish the work.
func (s *Service) unpublish(ctx context.Context, p *pool, r *record, nodes []string) error {
	exporter := s.cfg.Exporters[r.params.Protocol]
	if exporter == nil {
		return protocolDisabledError("volume "+r.id.String(), r.params.Protocol)
	}
	var gone []string
	for _, n := range nodes {
		if _, ok := r.publications[n]; ok {
			gone = append(gone, n)
			delete(r.publications, n)
		}
	}
	v := exportOf(p, r)
	var err error
	if v.Grants, err = s.grants(p, r); err != nil {
		return err
	}
	if r.params.Kind() == volume.Disk && r.dataset.KeyMissing() {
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
func (s *Service) removePublications(ctx context.Context, p *pool, r *record, gone, nodes []string) error {
	for _, n := range gone {
		if err := s.cfg.ZFS.Inherit(ctx, r.dataset.Name, publicationName(n)); err != nil {
			return wrapZFSError(err, "unpublish volume %s from %s", r.id, n)
		}
	}
	if p.CHAP == chap.Secrets && volume.ValidUUID(r.uuid) {
		for _, n := range nodes {
			if err := s.cfg.Secrets.Remove(r.uuid, n); err != nil {
				return err
			}
		}
	}
	s.publications().update(r)
	return nil
}
