package report

import (
	"time"
)

// Replica describes this host's copy of a pool. Its JSON fields must stay compatible.
type Replica struct {
	Pool       string `json:"pool"`
	Role       string `json:"role"`
	Generation uint64 `json:"generation"`
	// Host has the standing copy of an active pool, or the pool that a standby follows.
	Host string `json:"host,omitempty"`
	// Synced is the time up to which the standby has every volume. It is zero before the first complete round.
	Synced time.Time `json:"synced,omitzero"`
	// IntervalSeconds is zero unless this host keeps a standing copy current.
	IntervalSeconds float64 `json:"intervalSeconds,omitempty"`
	// HeldBytes is the space that the rounds cost.
	HeldBytes      int64 `json:"heldBytes"`
	AvailableBytes int64 `json:"availableBytes"`
	// Diverged lists the datasets with data that the active copy lacks.
	Diverged []string `json:"diverged,omitempty"`
	// Vanished lists the volumes that only this standby still has. Damaged lists those that it cannot read.
	Vanished []string `json:"vanished,omitempty"`
	Damaged  []string `json:"damaged,omitempty"`
	// Unexplained lists the volumes that stay for seven days, because their sender does not list its deletions.
	Unexplained []string `json:"unexplained,omitempty"`
	// Concerns are the conditions other than Problem that need an administrator. Each names its remedy.
	Concerns []string `json:"concerns,omitempty"`
	// Problem is the error of the last round, or describes an unfinished handover.
	Problem string `json:"problem,omitempty"`
}

// Values of Replica.Role.
const (
	RoleActive  = "active"
	RoleStandby = "standby"
	RoleAbsent  = "absent"
)

// Age returns the age of the standby's oldest volume, in words.
func (r Replica) Age(now time.Time) string {
	if r.Synced.IsZero() {
		return "no complete round"
	}
	return max(now.Sub(r.Synced), 0).Round(time.Second).String() + " old"
}
