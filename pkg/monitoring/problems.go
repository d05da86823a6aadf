package monitoring

import (
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/status"
)

var problems = desc("tarn_problems", "Current problems of this daemon. Each affected volume counts once.", "reason", "severity")

func (s sink) problems(results status.Results) {
	counts := map[[2]string]float64{}
	for _, r := range results {
		if r.Reason != "" {
			counts[[2]string{string(r.Reason), r.Severity.Label()}]++
		}
	}
	for labels, n := range counts {
		s.gauge(problems, n, labels[:]...)
	}
}

// State returns the input for the rules of package status.
func (s Sources) State() status.Host {
	h := status.Host{
		Stuck: valueOf(s.Stuck), NotReady: valueOf(s.Ready), CSIDriver: valueOf(s.CSIDriver), Certificate: valueOf(s.Certificate), Keys: valueOf(s.Keys), Machines: valueOf(s.Machines),
		Replication: status.Replication{Replicas: valueOf(s.Replicas), Standby: s.Standby}, Backups: valueOf(s.Backups),
		Reconcile: partOf(s.LastReconcile), Failover: partOf(s.Failover), Fleet: partOf(s.Fleet), Schedules: valueOf(s.Schedules), CutOff: valueOf(s.CutOff),
		UnsavedKeys: valueOf(s.UnsavedKeys),
	}
	h.Damage, h.Risks, h.Lost = valueOf(s.Damage), valueOf(s.Risks), valueOf(s.Lost)
	h.Cloning, h.WaitingClaims = valueOf(s.Cloning), valueOf(s.WaitingClaims)
	for _, k := range valueOf(s.KMS) {
		h.KMS = append(h.KMS, status.KMS{Name: k.Name, Err: k.Err})
	}
	if stats := partOf(s.NodeStats); stats != nil {
		h.Node = &status.Node{LostSessions: stats.Lost, Locations: valueOf(s.Locations), UsedPools: slices.Collect(maps.Keys(stats.Direct)), Isolation: valueOf(s.Isolation)}
		h.Node.MissingPaths, h.Node.AddressChange = valueOf(s.MissingPaths), valueOf(s.AddressChange)
		h.Node.Filesystems = valueOf(s.Filesystems)
	}
	for _, operations := range s.Operations {
		for _, running := range operations() {
			if running.Overdue {
				h.Overdue++
			}
		}
	}
	return h
}

// valueOf returns the zero value for a source that the daemon lacks.
func valueOf[T any](source func() T) (value T) {
	if source != nil {
		value = source()
	}
	return value
}

// partOf returns nil for a source that the daemon lacks.
func partOf[T any](source func() T) *T {
	if source == nil {
		return nil
	}
	value := source()
	return &value
}
