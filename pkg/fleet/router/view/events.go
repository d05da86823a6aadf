package view

import (
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/status"
)

// Findings returns the findings of all hosts, and those for the router's own results. Only the leader has findings.
func (p *Poller) Findings(own status.Results) (list []kube.Finding) {
	last := p.last.Load()
	if !last.fleet.IsLeader {
		return nil
	}
	for i, h := range last.fleet.Hosts {
		for _, f := range last.findings[i] {
			if f.Volume == nil {
				f.Key += " on " + h.Server
			}
			f.Prefix, f.Unknown = "host "+h.Name+": "+f.Prefix, f.Unknown || h.Err != nil
			list = append(list, f)
		}
	}
	return append(list, kube.Findings(own)...)
}
