package hastatus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// Move makes the other host active, and returns its name. It refuses unless that host can take over.
// warn receives the warnings of the status.
func (v View) Move(ctx context.Context, timeout time.Duration, warn func([]string)) (to string, err error) {
	before, err := v.Status(ctx)
	if err != nil {
		return "", err
	}
	if warn(before.Warnings); !before.canMove {
		return "", fmt.Errorf("%s: wait with `tarn ha status --wait`", before.Problem)
	}
	if err := v.checkBlockers(); err != nil {
		return "", err
	}
	_, standby, err := v.Cluster.Pair(before.Active)
	if err != nil {
		return "", err
	}
	// A ban that stayed would prevent the next failover. Its lifetime covers a command that is killed.
	defer func() { err = errors.Join(err, v.Pacemaker.Clear(context.WithoutCancel(ctx), before.Active)) }()
	if err := v.Pacemaker.Ban(ctx, before.Active, timeout); err != nil {
		return "", err
	}
	return standby.Name, v.awaitArrival(ctx, standby.Name, timeout)
}

// checkBlockers protects the processes that the resource agent would kill. It finds only those of this host.
func (v View) checkBlockers() error {
	found, err := v.Blockers(v.Cluster.Pool)
	if err != nil || len(found) == 0 {
		return err
	}
	var names []string
	for _, blocker := range found {
		names = append(names, blocker.String())
	}
	return fmt.Errorf("pool %s is in use on this host by %s: leave its directories, and end these users", v.Cluster.Pool, volume.ShortList(names))
}

// awaitArrival ends early if the host cannot get the pool, because no host serves it while the ban lasts.
func (v View) awaitArrival(ctx context.Context, host string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for range backoff.Attempts(ctx) {
		switch s, err := v.Pacemaker.Status(ctx); {
		case err != nil || !s.HasQuorum(): // corosync may be forming a new membership
		case s.Active() == host:
			return nil
		case s.Obstacle(host) != "":
			return fmt.Errorf("cannot move the pool: %s: see `crm_mon -1`", s.Obstacle(host))
		}
	}
	return errors.New("the pool has not arrived on the other host: see `crm_mon -1`")
}
