package publish

import (
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// DesiredExport describes how a volume should be exported, based on the nodes that the
// volume is published to.
type DesiredExport struct {
	// Dataset is the name of the volume's dataset.
	Dataset  string
	Protocol string
	// Export describes the export. CHAP credentials are omitted.
	Export export.Volume
}

// DesiredExports returns the desired export of each published volume, for read-only commands. The
// datasets are the children of the layout's parent, which has the mountpoint base. A volume with
// invalid properties is skipped and reported in the list of errors.
func DesiredExports(layout record.Layout, base string, datasets []zfs.Dataset) ([]DesiredExport, []error) {
	var list []DesiredExport
	var broken []error
	for _, d := range datasets {
		r, ours := layout.ReadChild(d)
		if !ours {
			continue
		}
		w, err := desiredExport(r, base)
		if err != nil {
			broken = append(broken, err)
		} else if len(w.Export.Grants) > 0 {
			list = append(list, w)
		}
	}
	return list, broken
}

func desiredExport(r *record.Volume, base string) (DesiredExport, error) {
	if r.Err != nil {
		return DesiredExport{}, r.Err
	}
	w := DesiredExport{Dataset: r.Dataset.Name, Protocol: r.Params.Protocol, Export: exportBelow(base, r)}
	for _, name := range r.NetworkNodes() {
		g, err := GrantOf(r, name)
		if err != nil {
			return DesiredExport{}, err
		}
		w.Export.Grants = append(w.Export.Grants, g)
	}
	return w, nil
}

// exportOf returns the desired export of a volume, without grants.
func exportOf(p *pool.Pool, r *record.Volume) export.Volume {
	v := exportBelow(p.Inherited().Mountpoint, r)
	v.Portals = p.Endpoints(r.Params.Protocol)
	return v
}

// exportBelow returns the export of a volume whose parent has the mountpoint base. It has neither
// portals nor grants.
func exportBelow(base string, r *record.Volume) export.Volume {
	v := export.Volume{ID: r.ID.String(), UUID: r.ExportID, SizeBytes: r.SizeBytes, Source: r.ZvolLink()}
	if r.DatasetKind() == volume.Filesystem {
		v.Source = r.Mountpoint(base)
		v.Squash = export.Squash{Mode: r.Params.Squash, AnonUID: r.Params.AnonUID, AnonGID: r.Params.AnonGID}
	}
	return v
}

// GrantOf describes the access that the given node should have to the volume. The result
// contains no CHAP credentials.
func GrantOf(r *record.Volume, name string) (export.Grant, error) {
	pub := r.Publications[name]
	node, err := volume.ParseNodeID(pub.NodeID)
	if err != nil {
		return export.Grant{}, fault.New(fault.Precondition, "volume %s: property %s%s has the invalid node ID %q: unpublish the volume from that node",
			r.ID, volume.PropNode, name, volume.Printable(pub.NodeID))
	}
	return export.Grant{Node: name, Publication: pub.ID, FilesystemID: r.FilesystemIDFor(pub), Addresses: node.Addresses, ReadOnly: pub.IsReadOnly()}, nil
}
