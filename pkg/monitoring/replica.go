package monitoring

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

var (
	replicaActive     = desc("tarn_replication_active", "1 if this host has the active copy of the pool, and 0 if it has a standby.", "pool")
	replicaGeneration = desc("tarn_replication_generation", "Promotions that this copy of the pool has gone through or followed.", "pool")
	replicaSynced     = desc("tarn_replication_synced_timestamp_seconds", "Time up to which the standby has every volume, or 0 before the first complete round.", "pool")
	replicaInterval   = desc("tarn_replication_interval_seconds", "Time between the rounds that this host sends to its standby.", "pool")
	replicaHeld       = desc("tarn_replication_held_bytes", "Space that the snapshots for other hosts cost.", "pool")
	replicaConcerns   = desc("tarn_replication_concerns", "Conditions of the copies that need an administrator, such as a missing standby or a vanished volume.", "pool")
)

func (s sink) replicas(list []report.Replica) {
	for _, r := range list {
		s.gauge(replicaConcerns, float64(len(r.Concerns)), r.Pool)
		if r.Role == report.RoleAbsent {
			continue
		}
		s.gauge(replicaActive, boolValue(r.Role == report.RoleActive), r.Pool)
		s.gauge(replicaGeneration, float64(r.Generation), r.Pool)
		s.gauge(replicaHeld, float64(r.HeldBytes), r.Pool)
		if r.Host != "" {
			s.gauge(replicaSynced, float64(max(r.Synced.Unix(), 0)), r.Pool)
		}
		if r.IntervalSeconds > 0 {
			s.gauge(replicaInterval, r.IntervalSeconds, r.Pool)
		}
	}
}

// replicaView is a row of the status page.
type replicaView struct {
	report.Replica
	Standby string
}

func replicaViews(list []report.Replica) (views []replicaView) {
	for _, r := range list {
		views = append(views, replicaView{r, r.Age(time.Now())})
	}
	return views
}
