package publish

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/choose"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/localaccess"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Request holds the arguments of Publish.
type Request struct {
	VolumeID, NodeID string
	Capability       volume.Capability
	ReadOnly         bool
	Secrets          map[string]string
	// Cluster is the ID of the caller's cluster, and Claim the NAMESPACE/NAME that uses the volume. Both can be empty.
	Cluster, Claim string
}

// Publish exports a volume to one node and returns the publish context. It is idempotent. If
// the node's addresses have changed, they replace the old addresses.
//
// It returns fault.NotFound for an unknown volume or node, and fault.Exists if the node
// already has an incompatible publication. It returns fault.Precondition if another node's
// publication conflicts.
func (pb *Publisher) Publish(ctx context.Context, r Request) (map[string]string, error) {
	id, err := pb.pools.ParseVolumeID(r.VolumeID)
	if err != nil {
		return nil, err
	}
	node, err := pb.parseNode(r.NodeID)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, pb.pools.Change(op.Spec{What: "ControllerPublishVolume"}, id), func(ctx context.Context) (map[string]string, error) {
		p, rec, err := pb.pools.Load(ctx, id, pool.OnlyUsable)
		if err != nil {
			return nil, err
		}
		if rec, err = pb.dropIfMoved(ctx, p, rec); err != nil {
			return nil, err
		}
		return pb.publish(ctx, p, rec, node, r)
	})
}

// parseNode parses a node ID and checks its addresses against NodeNetworks.
func (pb *Publisher) parseNode(id string) (volume.NodeID, error) {
	node, err := volume.ParseNodeID(id)
	if err != nil {
		return node, err
	}
	if pb.isRemoved(node.Name) {
		return node, fault.New(fault.NotFound, "node %s was removed: use another node, or see `tarn machines allow --help`", node.Name)
	}
	if pb.IsLocalOnly() { // it grants nothing to an address
		return node, nil
	}
	for _, a := range node.Addresses {
		if len(pb.cfg.NodeNetworks) > 0 && !slices.ContainsFunc(pb.cfg.NodeNetworks, func(n netip.Prefix) bool { return n.Contains(a) }) {
			return node, fault.New(fault.NotFound, "node %s is unknown: its address %s is outside nodeNetworks", node.Name, a)
		}
	}
	return node, nil
}

func (pb *Publisher) publish(ctx context.Context, p *pool.Pool, rec *record.Volume, node volume.NodeID, req Request) (map[string]string, error) {
	protocol := rec.Params.Protocol
	exporter := pb.cfg.Exporters[protocol]
	if exporter == nil {
		return nil, ProtocolDisabledError("volume "+rec.ID.String(), protocol)
	}
	if err := class.CheckCapability(protocol, req.Capability); err != nil {
		return nil, err
	}
	wanted := record.Publication{NodeID: node.String(), Mode: req.Capability.Mode, Type: req.Capability.Type, ReadOnly: req.ReadOnly}
	if have := rec.Publications[node.Name].Mode; have.Canonical() == wanted.Mode.Canonical() {
		wanted.Mode = have // use the stored mode, so that a repeated request returns the same publish context
	}
	var err error
	if wanted.Way, err = pb.wayFor(ctx, p, rec, node, req.Capability); err != nil {
		return nil, err
	}
	wanted.Identity = pb.identityFor(rec, node)
	if err := rec.CheckPublication(node.Name, wanted); err != nil {
		return nil, err
	}
	_, repeated := rec.Publications[node.Name]
	if err := pb.checkParentForPublish(ctx, p, rec, !repeated && !wanted.IsReadOnly()); err != nil {
		return nil, err
	}
	contact := localaccess.Contact(p, rec)
	if !wanted.IsLocal() {
		contact, err = contactFor(ctx, p, rec, exporter, node, wanted.ID, req.Capability)
	}
	if err != nil {
		return nil, err
	}
	done, err := pb.keys.Use(ctx, rec)
	if err != nil {
		return nil, err
	}
	defer done()
	if err := pb.pools.Regrow(ctx, rec); errors.Is(err, pool.ErrNotReserved) {
		pb.pools.Log(rec.ID).WithError(err).Warn("publishing volume without its full reservation")
	} else if err != nil {
		return nil, err
	}
	if wanted.IsLocal() {
		err = pb.dropAutomaticSync(ctx, rec)
	} else {
		err = pb.prepareExport(ctx, p, rec, node.Name, req.Secrets)
	}
	if err != nil {
		return nil, err
	}
	if !repeated && !wanted.IsLocal() {
		pb.releaseEndedLocks(ctx, p, rec, wanted.Identity, export.Client{Node: node, MountOptions: rec.Params.MountOptionsOf(req.Capability)})
	}
	format, learned, err := pb.formatRule(ctx, rec, node.Name, wanted)
	if err != nil {
		return nil, err
	}
	lacksFilesystemID := rec.Params.Kind() == volume.Filesystem && rec.FilesystemIDFor(wanted) == ""
	if p.ImportState().Role.IsCopied() && lacksFilesystemID && len(rec.Publications) == 0 {
		rec.FilesystemID = volume.NewUUID() // no node has a file handle yet
		learned = append(learned, record.FilesystemIDSetting(rec.FilesystemID, rec.UUID))
	}
	// An interrupted `zfs set` can have stored the publication without its marks, or without sync=always.
	marks := append(rec.LocalWriterSettings(wanted), rec.LastPublicationSettings(wanted.ID)...)
	lacksSync := wanted.WhyNetwork != "" && len(syncSettings(rec, wanted)) > 0
	if rec.Publications[node.Name] != wanted || len(marks) > 0 || lacksSync {
		setting, err := wanted.Setting(node.Name)
		if err != nil {
			return nil, err
		}
		use, err := rec.UseSettings(time.Now())
		if err != nil {
			return nil, err
		}
		choice, err := choose.Chooser{ZFS: pb.cfg.ZFS, Pools: pb.pools}.AtPublication(ctx, p, rec, req.Cluster, req.Claim)
		if err != nil {
			return nil, err
		}
		snapdir, err := pb.cfg.Local.SnapdirSettings(rec, wanted)
		if err != nil {
			return nil, err
		}
		if err := pb.storePublication(ctx, rec, setting, slices.Concat(learned, use, choice, marks, snapdir, syncSettings(rec, wanted))); err != nil {
			return nil, pool.WrapError(err, "publish volume %s to %s", rec.ID, node.Name)
		}
		rec.Publications[node.Name] = wanted
	}
	if err := pb.MountAndExport(ctx, p, rec, exporter); err != nil {
		return nil, err
	}
	return publishContext(p, rec, wanted, format, contact), nil
}

// prepareExport runs the steps that precede a publication over the network.
func (pb *Publisher) prepareExport(ctx context.Context, p *pool.Pool, rec *record.Volume, node string, secrets map[string]string) error {
	if len(rec.Publications) == 0 { // both targets would export a zvol that a local process has open
		if err := pb.cfg.Local.EnsureNoWriter(ctx, p, rec); err != nil {
			return err
		}
	}
	// Without a master key, fail before the publication is stored. EarlierKeyUser treats any
	// publication of a disk as proof that the pool has already used a master key.
	if _, err := pb.MasterKeyOf(p); err != nil && rec.Params.HasCredentials() {
		return err
	}
	if rec.Params.HasCredentials() && p.CHAP == volume.CHAPSecrets {
		c, err := chap.FromSecrets(secrets)
		if err != nil {
			return err
		}
		if err := pb.cfg.Secrets.Put(rec.UUID, node, c); err != nil {
			return err
		}
	}
	return nil
}

// storePublication writes the ZFS property that records a publication. The same command
// writes any additional properties that the caller passes.
//
// A clone is created with canmount=noauto, because zfs-clone(8) would otherwise mount it.
// storePublication changes the value to canmount=on, so that a published volume is mounted
// at boot before the NFS server starts.
func (pb *Publisher) storePublication(ctx context.Context, r *record.Volume, publication zfs.Setting, others []zfs.Setting) error {
	if v, _ := r.Dataset.Own("canmount"); v == "noauto" {
		others = append(others, zfs.Setting{Name: "canmount", Value: "on"})
	}
	if len(others) == 0 {
		return pb.cfg.ZFS.Set(ctx, r.Dataset.Name, publication)
	}
	return pb.cfg.ZFS.SetAll(ctx, r.Dataset.Name, append(others, publication))
}

// checkParentForPublish returns an error if a new publication is writable and the volume inherits
// readonly=on. It also refreshes the mount point that the volume inherits.
func (pb *Publisher) checkParentForPublish(ctx context.Context, p *pool.Pool, r *record.Volume, newWriter bool) error {
	in, err := p.ReadInherited(ctx)
	if err != nil || !in.ReadOnly || !newWriter {
		return err
	}
	d, err := pb.cfg.ZFS.Get(ctx, r.Dataset.Name) // Lookup omits readonly
	if _, own := d.Own("readonly"); err != nil || own {
		return pool.WrapError(err, "read volume %s", r.ID)
	}
	return fault.New(fault.Precondition, "volume %s inherits readonly=on: run `zfs set readonly=off %s`, or publish the volume read-only", r.ID, p.Parent)
}
