package status

import (
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// staleGrace is added to two intervals to get the age at which a standby is stale. The alert
// TarnStandbyStale has the same rule.
const staleGrace = 15 * time.Minute

// Replication is the state of a host's copies of its pools.
type Replication struct {
	Replicas []report.Replica
	Standby  Standby
}

// Standby holds a host's settings for a standing copy.
type Standby struct {
	Host string
	// IsHere is true if Host is an address of this host.
	IsHere   bool
	Pools    []string
	Interval time.Duration
}

// expectsRounds distinguishes a standing copy on this host from the remainder of a migration. The rounds
// run in the other direction while Host is active. Only the sender can tell whether a first copy is late.
func (s Standby) expectsRounds(r report.Replica) bool {
	return r.Role == report.RoleStandby && !r.Synced.IsZero() && (s.IsHere || s.Host == r.Host) && slices.Contains(s.Pools, r.Pool)
}

// Examine applies the rules for replication.
func (c Replication) Examine(now time.Time) Results {
	var l Results
	for _, r := range c.Replicas {
		name := "replication of pool " + r.Pool
		isStale := func(intervalSeconds float64) bool {
			return intervalSeconds > 0 && now.Sub(r.Synced).Seconds() > 2*intervalSeconds+staleGrace.Seconds()
		}
		l = append(l,
			rule(name, when(r.Problem != "", ReplicationFailed, name+" fails", "%s", r.Problem)),
			rule(name, when(len(r.Concerns) > 0, StandbyNeedsAttention, name+" needs attention", "%s", strings.Join(r.Concerns, "; "))),
			rule(name,
				when(isStale(r.IntervalSeconds), StandbyStale, name+" is late", "the standby on %s is stale (%s)", r.Host, r.Age(now)),
				when(c.Standby.expectsRounds(r) && isStale(c.Standby.Interval.Seconds()), StandbyNotRunning, name+" is late",
					"the standby of pool %s on this host is not kept current (%s)", r.Pool, r.Age(now))),
			rule(name, when(r.Role == report.RoleActive && r.HeldBytes > r.AvailableBytes/4, StandbyHoldsSpace, name+" holds space",
				"the snapshots for other hosts hold %s: update their copies, add space, or run `tarn pool forget %s`", volume.Size(r.HeldBytes).Rounded(), r.Pool)))
	}
	return l
}

// ReplicaWarnings returns the messages about one copy.
func ReplicaWarnings(r report.Replica, now time.Time) (list []string) {
	for _, p := range (Replication{Replicas: []report.Replica{r}}).Examine(now).Problems() {
		if p.Reason == StandbyNeedsAttention {
			list = append(list, r.Concerns...) // each gets its own line
		} else {
			list = append(list, p.Message)
		}
	}
	return list
}
