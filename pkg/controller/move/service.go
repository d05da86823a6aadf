package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Service describes how well this host serves a ZFS pool.
type Service struct {
	// Problem is a reason to move the pool to another host, or "". The failure of single volumes is
	// not such a reason, because a move pauses all volumes.
	Problem string `json:"problem,omitempty"`
	// Pending lists the pools and protocols that the directory does not announce, such as "tank.nfs".
	Pending []string `json:"pending,omitempty"`
	// IsRestoring is true if nothing is announced, although no server or export has failed.
	IsRestoring bool `json:"restoring,omitempty"`
	// HasExports is false if the kernel certainly serves no volume of this driver.
	HasExports bool `json:"hasExports"`
}

// Service reads the kernel's exports, and compares them with the last reconcile. It runs a command
// only if they have vanished.
func (m *Mover) Service(ctx context.Context, zpool string, last report.Reconcile) (Service, error) {
	pools := slices.DeleteFunc(m.pools.All(), func(p *pool.Pool) bool { return zfs.PoolOf(p.Parent) != zpool })
	if len(pools) == 0 || m.cfg.Movable == nil {
		return Service{}, fault.New(fault.Precondition, "the daemon has no movable pool in the ZFS pool %q: list that pool under this host in hosts", zpool)
	}
	// A pair that receives a copy has nothing to announce yet.
	pools = slices.DeleteFunc(pools, func(p *pool.Pool) bool { return p.ImportState().Role.IsStandby })
	var s Service
	tables, reports := m.publisher.ReadTables(ctx), m.Reports(ctx)
	protocols := m.publisher.Protocols()
	waitsForKeys := false
	for _, protocol := range protocols {
		table := tables[protocol]
		s.HasExports = s.HasExports || len(table.ByUUID) > 0 || table.Err != nil && table.Down == nil
		if table.Err != nil {
			s.Problem = table.Err.Error()
		}
		for _, p := range pools {
			key := directory.Key{Pool: p.Name, Protocol: protocol}
			if !slices.ContainsFunc(reports, func(r directory.Report) bool { return r.Key == key && r.State.Healthy() }) {
				s.Pending = append(s.Pending, key.Name())
				if !slices.Contains(p.ImportState().Restored, protocol) && p.ImportState().Attempts > 0 {
					problem, isLocked := failedExports(p, protocol, last)
					s.Problem, waitsForKeys = cmp.Or(s.Problem, problem), waitsForKeys || isLocked
				}
			} else if s.Problem == "" {
				s.Problem = lostExports(ctx, p, protocol, table, last)
			}
		}
	}
	if s.Problem == "" && !waitsForKeys && len(pools) > 0 && len(s.Pending) == len(pools)*len(protocols) {
		s.IsRestoring = true
		s.Problem = fmt.Sprintf("the directory does not announce pool %s: see `zpool status` and the daemon's log", zpool)
	}
	return s, nil
}

// failedExports returns a problem if no published volume of a protocol could be exported. Locked volumes
// do not count, because they wait for their KMS on any host.
func failedExports(p *pool.Pool, protocol string, last report.Reconcile) (problem string, isLocked bool) {
	for _, seen := range last.Pools {
		for _, v := range seen.Volumes {
			switch {
			case seen.Name != p.Name || v.Protocol != protocol || !v.Published():
			case v.Locked:
				isLocked = true
			case v.Trouble == "":
				return "", false
			default:
				problem = fmt.Sprintf("cannot export any %s volume of pool %s: %s", protocol, p.Name, v.Trouble)
			}
		}
	}
	return problem, isLocked
}

// lostExports returns a problem if a pool has published volumes of a protocol, and the kernel exports
// none of them. Volumes that are locked or have an error of their own do not count, because they would
// fail on the other host too.
func lostExports(ctx context.Context, p *pool.Pool, protocol string, table publish.Table, last report.Reconcile) string {
	var missing []string
	for _, seen := range last.Pools {
		for _, v := range seen.Volumes {
			if seen.Name != p.Name || v.Protocol != protocol || !v.Published() || v.Locked || v.Trouble != "" {
				continue
			}
			if table.ByUUID[v.ExportID].Complete {
				return ""
			}
			missing = append(missing, v.UUID)
		}
	}
	if len(missing) == 0 {
		return ""
	}
	// The volumes may have been unpublished since the last reconcile.
	now, err := p.ListVolumes(ctx)
	if err != nil {
		return err.Error()
	}
	if !slices.ContainsFunc(now, func(r *record.Volume) bool { return len(r.Publications) > 0 && slices.Contains(missing, r.UUID) }) {
		return ""
	}
	return fmt.Sprintf("the kernel exports none of the published %s volumes of pool %s", protocol, p.Name)
}
