package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Orphan is a resource on the storage host that belongs to no volume.
type Orphan struct {
	Kind string `json:"kind"`
	// Name is a dataset, a target's name, or the uuid of a volume.
	Name string `json:"name"`
	// Bytes estimates the space that removing the orphan would free.
	Bytes int64 `json:"bytes"`
	// Removal says whether the orphan can be removed. Its value is a constant such as
	// RemovalYes.
	Removal string `json:"removal"`
	// Why describes the orphan and any manual action that it needs.
	Why string `json:"why"`

	pool *pool.Pool
	// The fields uuid, protocol and source are set if the orphan is an export. The volume field
	// is set if the orphan is an unfinished copy or an ephemeral volume.
	uuid, protocol, source string
	volume                 volume.ID
}

// The kinds of orphans.
const (
	OrphanDataset   = "dataset"
	OrphanCopy      = "copy"
	OrphanTombstone = "tombstone"
	OrphanSnapshots = "snapshots"
	OrphanExport    = "export"
	OrphanTarget    = "target"
	OrphanSession   = "session"
	OrphanStage     = "stage"
	OrphanPod       = "ephemeral"
)

// Values of Orphan.Removal.
const (
	// RemovalYes marks an orphan that can be removed while the daemon runs.
	RemovalYes = "yes"
	// RemovalStopped marks an orphan that can be removed only while the daemon is stopped.
	RemovalStopped = "stopped"
	// RemovalKept marks an orphan that may still be needed. RemoveOrphans skips it.
	RemovalKept = "kept"
	// RemovalForeign marks an orphan that this driver did not create and never removes.
	RemovalForeign = "foreign"
)

// Orphans lists the resources that do not belong to any volume in the configured pools. It
// is safe to call while the daemon is running.
//
// If a pool cannot be read, Orphans returns an error for that pool. It then reports no
// orphaned exports, because an export could belong to a volume in the unreadable pool.
func (s *Service) Orphans(ctx context.Context) ([]Orphan, error) {
	// Read the exports and the node state first, and the volumes afterwards. In the opposite
	// order, the export of a volume that is created in between would look like an orphan. Uuids
	// are never reused, so an export without a volume cannot become valid again.
	exports, err := s.listExports(ctx)
	errs := []error{err}
	all := []Orphan{}
	complete := err == nil
	usage, err := s.readNodeUsage(ctx)
	errs = append(errs, err)
	uuids, ids := map[string]bool{}, map[string]bool{}
	for _, p := range s.pools.All() {
		list, err := s.poolOrphans(ctx, p, uuids, ids)
		all, errs = append(all, list...), append(errs, err)
		complete = complete && err == nil
	}
	if complete {
		list, err := s.exportOrphans(ctx, exports, uuids)
		all, errs = append(all, list...), append(errs, err)
		all = append(all, usage.orphans(s, uuids, ids)...)
		list, err = s.podOrphans(ctx, usage)
		all, errs = append(all, list...), append(errs, err)
	}
	others, err := s.otherExports(ctx)
	all, errs = append(all, others...), append(errs, err)
	slices.SortStableFunc(all, func(a, b Orphan) int {
		return strings.Compare(a.Kind+"\x00"+a.Name, b.Kind+"\x00"+b.Name)
	})
	return all, errors.Join(errs...)
}

// listExports reads the kernel's exports, even if their servers are down.
func (s *Service) listExports(ctx context.Context) (map[string][]export.Status, error) {
	all := map[string][]export.Status{}
	var errs []error
	for _, protocol := range s.publisher.Protocols() {
		list, err := s.cfg.Exporters[protocol].List(ctx)
		if err != nil {
			errs = append(errs, fmt.Errorf("cannot read the kernel's exports (%s): %w", protocol, err))
		}
		all[protocol] = list
	}
	return all, errors.Join(errs...)
}

// exportOrphans returns the exports of this instance that match none of the given volume
// uuids. If the exported dataset exists outside the configured parent datasets, the export
// is marked RemovalForeign, so that it is not removed.
func (s *Service) exportOrphans(ctx context.Context, exports map[string][]export.Status, uuids map[string]bool) ([]Orphan, error) {
	var all []Orphan
	for protocol, list := range exports {
		for _, st := range list {
			if !uuids[st.UUID] {
				all = append(all, s.exportOrphan(protocol, st))
			}
		}
	}
	if len(all) == 0 {
		return nil, nil
	}
	holders, err := s.cfg.ZFS.FindByProperty(ctx, volume.PropUUID)
	if err != nil {
		return nil, fmt.Errorf("cannot search all pools for the datasets that belong to %d exports: %w", len(all), err)
	}
	shared := s.pools.CheckParents()
	for i, o := range all {
		damaged, err := s.publisher.DamagedAt(ctx, o.source)
		if err != nil {
			return nil, err
		}
		if damaged != "" {
			all[i].Removal = RemovalKept
			all[i].Why = fmt.Sprintf("it serves a published volume whose uuid is damaged: run `zfs set %s=%s %s`", volume.PropUUID, o.uuid, damaged)
		} else if dataset, ok := holders[o.uuid]; ok {
			all[i].Removal = RemovalForeign
			all[i].Why = "its volume is dataset " + dataset + ", which is outside the configured pools: specify all of the daemon's pools"
		} else if shared != nil {
			all[i].Removal, all[i].Why = RemovalForeign, shared.Error()
		}
	}
	return all, nil
}

func (s *Service) exportOrphan(protocol string, st export.Status) Orphan {
	o := Orphan{Kind: OrphanExport, Name: st.UUID, Removal: RemovalYes, uuid: st.UUID, protocol: protocol, source: st.Source,
		Why: "created by this instance, but no dataset in any pool has its uuid"}
	if protocol == volume.ISCSI {
		o.Kind, o.Name = OrphanTarget, s.cfg.Naming.Target(st.UUID)
	}
	if len(st.Clients) > 0 {
		o.Why += "; exported to " + strings.Join(st.Clients, ", ")
	}
	return o
}

// otherExports returns exports that this instance did not create. It includes every such
// iSCSI target. It includes an NFS export only if the directory is below a pool's parent
// dataset.
func (s *Service) otherExports(ctx context.Context) ([]Orphan, error) {
	var all []Orphan
	var errs []error
	for _, protocol := range s.publisher.Protocols() {
		e, ok := s.cfg.Exporters[protocol].(publish.ForeignLister)
		if !ok {
			continue
		}
		list, err := e.ListForeign(ctx)
		errs = append(errs, err)
		for _, other := range list {
			parent := s.parentOf(other.Source)
			o := Orphan{Kind: OrphanExport, Name: other.Name, Removal: RemovalForeign, Why: "this instance did not create it"}
			if protocol == volume.ISCSI {
				o.Kind = OrphanTarget
			} else if parent == "" {
				continue // skip an NFS export outside the configured pools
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
func (s *Service) parentOf(source string) string {
	for _, p := range s.pools.All() {
		for _, above := range []string{p.Inherited().Mountpoint, zfs.DevicePath(p.Parent)} {
			if strings.HasPrefix(above, "/") && strings.HasPrefix(source+"/", above+"/") {
				return p.Parent
			}
		}
	}
	return ""
}
