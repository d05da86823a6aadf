package placement

import (
	"context"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/kube"
)

const (
	// keepFor is how long a placement outlasts the creation of its PersistentVolume. A placement that has
	// had no PersistentVolume for this time is reported.
	keepFor       = time.Hour
	sweepInterval = 5 * time.Minute
)

// Unbound is a placement that has had no PersistentVolume for an hour. Its volume may exist, and may
// have been retained on purpose, so only an administrator removes either.
type Unbound struct {
	Name, Pool string
	Since      time.Time
}

// Janitor removes the placements that their PersistentVolumes have replaced, and those of abandoned claims. Each router can run one.
type Janitor struct {
	Store Store
	// IsAbsent reports whether a pool has neither the named volume nor an unfinished creation of it.
	IsAbsent func(ctx context.Context, pool, name string) (bool, error)
	Log      logrus.FieldLogger

	mu      sync.Mutex
	unbound []Unbound
}

// Run sweeps until ctx ends.
func (j *Janitor) Run(ctx context.Context) {
	var once op.LogOnce
	op.Every(ctx, sweepInterval, func() bool {
		if err := j.sweep(ctx, time.Now()); ctx.Err() == nil && once.IsNewError("sweep", err) {
			j.Log.WithError(err).Warn("cannot remove old Leases, will retry")
		}
		return true
	})
}

// Unbound returns the findings of the last complete sweep.
func (j *Janitor) Unbound() []Unbound {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.unbound
}

// isAbandoned reports whether the last request of a placement got a final code long ago, and left no volume.
func (j *Janitor) isAbandoned(ctx context.Context, p kube.Placement, now time.Time) bool {
	if p.Refused.IsZero() || now.Sub(p.Refused) < settleTime {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	isAbsent, err := j.IsAbsent(ctx, p.Pool, p.Name)
	if err != nil {
		j.Log.WithError(err).WithField("volume", p.Name).Debug("cannot look up a refused volume, will retry")
	}
	return isAbsent
}

func (j *Janitor) sweep(ctx context.Context, now time.Time) error {
	all, err := j.Store.List(ctx)
	if err != nil {
		return err
	}
	var unbound []Unbound
	for _, p := range all {
		if now.Sub(p.Created) < keepFor {
			continue
		}
		switch pv, exists, err := j.Store.Provisioned(ctx, p.Name); {
		case err != nil:
			return err
		case !exists && !j.isAbandoned(ctx, p, now):
			unbound = append(unbound, Unbound{p.Name, p.Pool, p.Created})
		case !exists, now.Sub(pv.Created) >= keepFor:
			if _, err := j.Store.Delete(ctx, p); err != nil {
				return err
			}
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unbound = unbound
	return nil
}
