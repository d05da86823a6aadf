package publish

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// MountAndExport mounts the volume if it is a filesystem, and then calls EnsureExport.
func (pb *Publisher) MountAndExport(ctx context.Context, p *pool.Pool, r *record.Volume, e export.Exporter) error {
	if r.Params.Kind() == volume.Filesystem {
		if _, err := p.EnsureMounted(ctx, r); err != nil {
			return err
		}
	}
	return pb.EnsureExport(ctx, p, r, e)
}

// EnsureExport updates the volume's export or grant to match its publications. A filesystem must already be
// mounted.
func (pb *Publisher) EnsureExport(ctx context.Context, p *pool.Pool, r *record.Volume, e export.Exporter) error {
	r, err := pb.dropIfMoved(ctx, p, r)
	if err != nil {
		return err
	}
	v := exportOf(p, r)
	if v.Grants, err = pb.grants(p, r); err != nil {
		return err
	}
	pb.pools.Publications().Update(r)
	if err := pb.ensureGrant(ctx, p, r, e); err != nil || r.LocalNode() != "" {
		return err
	}
	return e.Ensure(ctx, v)
}

// ResizeExport updates the export of a volume that has grown to sizeBytes. The caller must have locked the volume.
func (pb *Publisher) ResizeExport(ctx context.Context, r *record.Volume, sizeBytes int64) error {
	e, ok := pb.cfg.Exporters[r.Params.Protocol].(export.Resizer)
	if !ok || len(r.Publications) == 0 {
		return nil
	}
	v := exportOf(pb.pools.Find(r.ID.Pool), r)
	v.SizeBytes = sizeBytes
	if err := e.Resize(ctx, v); err != nil {
		return fault.New(fault.Unavailable, "cannot expand the export of volume %s: %v", r.ID, err)
	}
	return nil
}

// grants returns an export.Grant for each node to which the volume is published. If a node's
// CHAP credentials are missing, or it was removed, the node is omitted and gets no access.
func (pb *Publisher) grants(p *pool.Pool, r *record.Volume) ([]export.Grant, error) {
	var list []export.Grant
	for _, name := range slices.DeleteFunc(r.NetworkNodes(), pb.isRemoved) {
		g, err := GrantOf(r, name)
		if err != nil {
			return nil, err
		}
		if r.Params.HasCredentials() {
			ok, err := pb.AddCredentials(p, r, &g)
			if err != nil {
				return nil, err
			}
			if !ok {
				pb.cfg.Log.WithField("volume", r.ID.String()).WithField("node", name).
					Error("CHAP credentials are missing: the node has no access until the volume is published again")
				continue
			}
		}
		list = append(list, g)
	}
	return list, nil
}

// AddCredentials sets the CHAP credentials of a grant. It returns false if the pool uses
// CHAP mode "secrets" and the credentials are not stored on this host.
func (pb *Publisher) AddCredentials(p *pool.Pool, r *record.Volume, g *export.Grant) (bool, error) {
	switch p.CHAP {
	case volume.CHAPNone:
		return true, nil
	case volume.CHAPSecrets:
		c, ok, err := pb.cfg.Secrets.Get(r.UUID, g.Node)
		if err != nil || !ok {
			return false, err
		}
		g.CHAP = &c
	default:
		master, err := pb.MasterKeyOf(p)
		if err != nil {
			return false, err
		}
		c := chap.Derive(chap.NodeKey(master, g.Node), g.Node, r.ExportID)
		g.CHAP = &c
	}
	return true, nil
}

// SecretStore stores the CHAP credentials of published volumes if the pool uses CHAP mode
// "secrets". The driver needs them to restore the exports after a reboot, because the orchestrator
// does not send them again. These credentials are the only state of a volume that is stored outside
// ZFS.
type SecretStore interface {
	Put(uuid, node string, c chap.Credentials) error
	// Get returns false if no credentials are stored.
	Get(uuid, node string) (chap.Credentials, bool, error)
	// Remove succeeds if no credentials are stored.
	Remove(uuid, node string) error
}
