package orphan

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// listExports reads the kernel's exports, even if their servers are down.
func (f *Finder) listExports(ctx context.Context) (map[string][]export.Status, error) {
	all := map[string][]export.Status{}
	var errs []error
	for _, protocol := range f.publisher.Protocols() {
		list, err := f.cfg.Exporters[protocol].List(ctx)
		if err != nil {
			errs = append(errs, fmt.Errorf("cannot read the kernel's exports (%s): %w", protocol, err))
		}
		all[protocol] = list
	}
	return all, errors.Join(errs...)
}

// exportOrphans returns the exports of this instance that match none of the given volume
// UUIDs. If the exported dataset exists outside the configured parent datasets, the export
// is marked RemovalForeign, so that it is not removed.
func (f *Finder) exportOrphans(ctx context.Context, exports map[string][]export.Status, uuids map[string]bool) ([]Orphan, error) {
	var all []Orphan
	for protocol, list := range exports {
		for _, st := range list {
			if !uuids[st.UUID] {
				all = append(all, f.exportOrphan(protocol, st))
			}
		}
	}
	if len(all) == 0 {
		return nil, nil
	}
	byValue, err := f.cfg.ZFS.FindByProperty(ctx, volume.PropUUID)
	if err != nil {
		return nil, fmt.Errorf("cannot search all pools for the datasets that belong to %d exports: %w", len(all), err)
	}
	shared := f.pools.CheckParents()
	for i, o := range all {
		damaged, err := f.publisher.DamagedAt(ctx, o.source)
		if err != nil {
			return nil, err
		}
		if damaged != "" {
			all[i].Removal = RemovalKept
			all[i].Why = fmt.Sprintf("it serves a published volume whose UUID is damaged: run `zfs set %s=%s %s`", volume.PropUUID, o.uuid, damaged)
		} else if dataset, ok := byValue[o.uuid]; ok {
			all[i].Removal = RemovalForeign
			all[i].Why = "its volume is dataset " + dataset + ", which is outside the configured pools: specify all of the daemon's pools"
		} else if shared != nil {
			all[i].Removal, all[i].Why = RemovalForeign, shared.Error()
		}
	}
	return all, nil
}

func (f *Finder) exportOrphan(protocol string, st export.Status) Orphan {
	o := Orphan{Kind: exportKind(protocol), Name: f.cfg.Exporters[protocol].Name(st.UUID), Removal: RemovalYes, uuid: st.UUID, protocol: protocol, source: st.Source,
		Why: "created by this instance, but no dataset in any pool has its UUID"}
	if len(st.Clients) > 0 {
		o.Why += "; exported to " + strings.Join(st.Clients, ", ")
	}
	return o
}

// exportKind returns the kind of orphan that an export of the protocol is.
func exportKind(protocol string) string {
	if volume.KindOf(protocol) == volume.Disk {
		return KindTarget
	}
	return KindExport
}

// otherExports returns exports that this instance did not create. It includes every such disk, but a
// directory only if it is below a pool's parent dataset.
func (f *Finder) otherExports(ctx context.Context) ([]Orphan, error) {
	var all []Orphan
	var errs []error
	for _, protocol := range f.publisher.Protocols() {
		list, err := f.cfg.Exporters[protocol].ListForeign(ctx)
		errs = append(errs, err)
		for _, other := range list {
			parent := f.parentOf(other.Source)
			o := Orphan{Kind: exportKind(protocol), Name: other.Name, Removal: RemovalForeign, Why: "this instance did not create it"}
			if o.Kind == KindExport && parent == "" {
				continue
			}
			if parent != "" {
				o.Why += ", and it exports " + other.Source + ", which is below parent " + parent
			}
			all = append(all, o)
		}
	}
	return all, errors.Join(errs...)
}

// parentOf returns the parent dataset that contains a directory or device, or "".
func (f *Finder) parentOf(source string) string {
	for _, p := range f.pools.All() {
		for _, above := range []string{p.Inherited().Mountpoint, zvoldev.Link(p.Parent)} {
			if strings.HasPrefix(above, "/") && strings.HasPrefix(source+"/", above+"/") {
				return p.Parent
			}
		}
	}
	return ""
}
