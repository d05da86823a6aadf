package move

import (
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Standby reports whether all pools are on other hosts.
func (m *Mover) Standby() bool {
	return !slices.ContainsFunc(m.pools.All(), func(p *pool.Pool) bool { return !p.ImportState().IsAbsent() })
}

// Reports returns the state of each pool and protocol for the directory. The caller adds the
// fields that describe the host. Reports runs no command and never blocks on a pool.
//
// Reports omits a pool whose state is unknown, as after a restart of the daemon. Nodes change
// nothing if a report is missing, whereas an unhealthy report would stop their I/O.
func (m *Mover) Reports(ctx context.Context) []directory.Report {
	var list []directory.Report
	for _, p := range m.pools.All() {
		st := p.Locate()
		zpoolState, err := m.cfg.Host.PoolState(ctx, p.Parent)
		for _, protocol := range m.publisher.Protocols() {
			r := directory.Report{Key: directory.Key{Pool: p.Name, Protocol: protocol}, GUID: st.GUID, Import: st.ImportID}
			r.Replaces, r.HasFailover = st.Replaces, p.Failover != nil
			addRole(&r, st.Role)
			for _, a := range p.Endpoints(protocol) {
				r.Addresses = append(r.Addresses, a.String())
			}
			switch restored := slices.Contains(st.Restored, protocol); {
			case st.IsAbsent() || errors.Is(err, zfs.ErrNotExist):
				r.State = directory.Exported
			case st.Drained:
				r.State = directory.Draining
			case zpoolState == zfs.Suspended:
				r.State = directory.Suspended
			case zpoolState == "FAULTED" || zpoolState == "UNAVAIL":
				r.State = directory.Faulted
			case !restored && st.Unserved:
				r.State = directory.Restoring
			case restored && zpoolState == "DEGRADED":
				r.State = directory.Degraded
			case restored && zpoolState == "ONLINE":
				r.State = directory.Online
			default:
				continue
			}
			list = append(list, r)
		}
	}
	return list
}

// addRole adds the history of a copied pool to its report. A standby looks like an exported pool, except
// that a demoted copy names its successor.
func addRole(r *directory.Report, role record.Role) {
	if role.IsStandby {
		r.GUID, r.Successor, r.Import = role.Handover.From, role.Handover.To, ""
	}
	if r.GUID != "" {
		r.Lineage = directory.Lineage{Generation: role.Generation, Term: role.Term, GUIDs: role.GUIDs}
	}
}
