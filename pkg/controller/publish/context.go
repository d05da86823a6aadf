package publish

import (
	"context"
	"maps"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// contactFor returns the exporter's keys of the publish context. The server addresses come from the
// current configuration. It fails if a setting of the server would keep the node out.
func contactFor(ctx context.Context, p *pool.Pool, r *record.Volume, e export.Exporter, node volume.NodeID, id volume.PublicationID, c volume.Capability) (map[string]string, error) {
	v := exportOf(p, r)
	if r.Params.Kind() == volume.Filesystem {
		if err := pool.CheckSharePath(v.Source); err != nil {
			return nil, err
		}
		if !volume.ValidShare(v.Source) {
			return nil, nil // the mountpoint is "none" or "legacy", which EnsureMounted rejects
		}
	}
	return e.Contact(ctx, v, export.Client{Node: node, Publication: id, CHAP: p.CHAP, MountOptions: r.Params.MountOptionsOf(c)})
}

// CheckContact returns an error if a setting or the kernel of this host would keep nodes from a published disk.
func (pb *Publisher) CheckContact(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	e := pb.cfg.Exporters[r.Params.Protocol]
	if e == nil || r.Params.Kind() != volume.Disk || len(r.NetworkNodes()) == 0 {
		return nil
	}
	_, err := contactFor(ctx, p, r, e, volume.NodeID{Name: r.Nodes()[0]}, 0, volume.Capability{})
	return err
}

// publishContext adds the keys that all protocols share to the result of contactFor.
func publishContext(p *pool.Pool, r *record.Volume, pub record.Publication, format formatting, contact map[string]string) map[string]string {
	c := volume.PublishContext{Protocol: r.Params.Protocol, ReadOnly: pub.IsReadOnly(), Mode: pub.Mode, Generation: p.ImportState().Role.Generation, Publication: pub.ID}
	if r.Params.Kind() == volume.Disk {
		c.Format, c.Zeroed, c.Root, c.Multipath = format.rule, format.isZeroed, r.NewRoot(), p.Multipath
	}
	c.NeedsIsolation = r.Params.Kind() == volume.Filesystem && !pub.IsLocal() && p.NeedsIsolation()
	if pub.IsLocal() {
		c.Dataset, c.Multipath = r.Dataset.Name, false
	}
	m := c.Map()
	maps.Copy(m, contact)
	return m
}
