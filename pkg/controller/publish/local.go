package publish

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/localaccess"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/localonly"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Local returns the part that manages local access.
func (pb *Publisher) Local() *localaccess.Local { return pb.cfg.Local }

// LocalNodes calls [localaccess.Local.Nodes].
func (pb *Publisher) LocalNodes(p *pool.Pool) ([]string, error) { return pb.cfg.Local.Nodes(p) }

// IsLocalOnly calls [localaccess.Local.IsLocalOnly].
func (pb *Publisher) IsLocalOnly() bool { return pb.cfg.Local.IsLocalOnly() }

// wayFor keeps the way of an existing publication, because its node may have staged the volume.
func (pb *Publisher) wayFor(ctx context.Context, p *pool.Pool, r *record.Volume, node volume.NodeID, c volume.Capability) (record.Way, error) {
	if have, isRepeated := r.Publications[node.Name]; isRepeated {
		return have.Way, nil
	}
	return pb.cfg.Local.Choose(ctx, p, r, node, c)
}

// dropIfMoved removes a local publication that an earlier host of the pool has made, and returns the current volume.
// It does not change r, which can be part of a cached listing.
func (pb *Publisher) dropIfMoved(ctx context.Context, p *pool.Pool, r *record.Volume) (*record.Volume, error) {
	if hasMoved, err := pb.cfg.Local.IsFromOtherHost(p, r); err != nil || !hasMoved {
		return r, err
	}
	current := *r
	current.Publications = maps.Clone(r.Publications)
	if err := pb.unpublish(ctx, p, &current, []string{r.LocalNode()}, false); err != nil {
		return nil, err
	}
	pb.pools.Log(r.ID).WithField("node", r.LocalNode()).Warn("dropped the local publication of an earlier host")
	return &current, nil
}

// ensureGrant makes the volume's grant match its publications.
func (pb *Publisher) ensureGrant(ctx context.Context, p *pool.Pool, r *record.Volume, e export.Exporter) error {
	node := r.LocalNode()
	if node == "" && (len(r.Publications) == 0 || !pb.cfg.Local.HasGrant(r)) {
		return nil
	}
	// The volume can have both an export and a grant after its records were lost.
	if err := removeAnyExport(ctx, r, e); err != nil {
		return err
	}
	if node == "" || pb.isRemoved(node) {
		return pb.cfg.Local.Release(ctx, p, r, false)
	}
	return pb.cfg.Local.Grant(ctx, p, r)
}

func removeAnyExport(ctx context.Context, r *record.Volume, e export.Exporter) error {
	if _, exists, err := e.Status(ctx, r.ExportID); err != nil || !exists {
		return err
	}
	return e.Remove(ctx, r.ExportID)
}

// releaseLocal ends any local use of a volume if no node but the given ones has it.
func (pb *Publisher) releaseLocal(ctx context.Context, p *pool.Pool, r *record.Volume, nodes []string, force bool) error {
	isEnding := func(node string) bool { return slices.Contains(nodes, node) }
	if pb.IsLocalOnly() && !force && slices.ContainsFunc(r.NetworkNodes(), isEnding) {
		return fmt.Errorf("%w, or run `tarn unpublish --force` if this host has no export of it", localonly.ErrLocalOnly)
	}
	if !pb.cfg.Local.MayHaveUsers(r) {
		return nil
	}
	hasOtherNodes := len(slices.DeleteFunc(r.Nodes(), isEnding)) > 0
	if hasOtherNodes && !isEnding(r.LocalNode()) {
		return nil
	}
	if err := removeAnyExport(ctx, r, pb.cfg.Exporters[r.Params.Protocol]); err != nil { // a target claims its zvol
		return err
	}
	return pb.cfg.Local.Release(ctx, p, r, force)
}
