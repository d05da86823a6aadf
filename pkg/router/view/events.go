package view

import (
	"fmt"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/monitoring"
)

// The reasons of the events that only a router sends.
const (
	reasonSilent   = "HostNotAnswering"
	reasonUnserved = "PoolNotServed"
	reasonConflict = "PoolClaimedTwice"
	reasonUnbound  = "PlacementUnbound"
)

// Findings implements kube.RecorderConfig.Findings. Only the leader has findings.
func (p *Poller) Findings() (list []kube.Finding) {
	last := p.last.Load()
	if !last.fleet.IsLeader {
		return nil
	}
	for i, h := range last.fleet.Hosts {
		for _, f := range last.findings[i] {
			if f.Volume == nil {
				f.Key += " on " + h.Server
			}
			f.Prefix, f.Unknown = "host "+h.Name+": ", f.Unknown || h.Err != nil
			list = append(list, f)
		}
	}
	add := func(key, subject, reason string, err error) {
		f := kube.Finding{Key: key, Prefix: subject + ": "}
		if err != nil {
			f.Reason, f.Message = reason, err.Error()
		}
		list = append(list, f)
	}
	for _, h := range last.fleet.Hosts {
		add("host "+h.Server, "host "+h.Name, reasonSilent, h.Err)
	}
	for _, pool := range last.fleet.Pools {
		reason := reasonUnserved
		if pool.Status == directory.Conflict {
			reason = reasonConflict
		}
		add("location "+pool.Name, "pool "+pool.Name, reason, pool.Err)
		var unbound error
		if len(pool.Unbound) > 0 {
			unbound = fmt.Errorf("no PersistentVolume exists for %s: %s", report.JoinNames(pool.Unbound), monitoring.UnboundAdvice)
		}
		add("placements "+pool.Name, "pool "+pool.Name, reasonUnbound, unbound)
	}
	return list
}
