package fitness

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"slices"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
	"github.com/tarn-csi/tarn/pkg/status"
)

// Pacemaker is the part of pacemaker.Client that changes nothing.
type Pacemaker interface {
	Status(ctx context.Context) (pacemaker.Status, error)
	Votes(ctx context.Context) (pacemaker.Votes, error)
}

// Surveyor reads the state of both hosts from one of them.
type Surveyor struct {
	Root      fs.FS
	Pacemaker Pacemaker
	// Directories returns the answers of both daemons, in the order of the cluster's hosts.
	Directories func(context.Context, *ha.Cluster) ([]directory.Answer, error)
}

// Read returns the current state. It can take minutes while corosync forms a new membership.
func (s Surveyor) Read(ctx context.Context, cluster *ha.Cluster) *status.Cluster {
	state, err := s.Pacemaker.Status(ctx)
	c := Describe(cluster, state)
	if c.Err = err; err == nil {
		c.Votes = ReadVotes(ctx, s.Pacemaker, cluster)
		if cluster.SharedDisks && !c.Fencing.HasDevice && ha.IsVirtual(s.Root) {
			c.Fencing.Risk = ha.PauseRisk + ": " + ha.PauseAdvice
		}
	}
	answers, err := s.Directories(ctx, cluster)
	if err != nil {
		c.Warnings = append(c.Warnings, "cannot tell whether the hosts have ZFS, a daemon and their keys: "+err.Error())
		return c
	}
	for i, m := range c.Members {
		f := Of(m.Name, answers[i], answers[1-i])
		if m.Name == c.Active {
			f.Obstacle = cmp.Or(unannounced(answers[i]), f.Obstacle)
		}
		c.Members[i].Unfit, c.Warnings = f.Obstacle, append(c.Warnings, f.Warnings...)
	}
	slices.Sort(c.Warnings)
	c.Warnings = slices.Compact(c.Warnings)
	return c
}

// Describe returns Pacemaker's part of the state.
func Describe(cluster *ha.Cluster, s pacemaker.Status) *status.Cluster {
	c := &status.Cluster{Active: s.Active(), Fencing: status.Fencing{
		IsDisabled: !s.Options.Fencing, IgnoresQuorum: s.Options.QuorumPolicy == "ignore",
		HasWatchdog: cluster.Watchdog != ha.NoWatchdog, HasDevice: s.HasFenceDevice(), BrokenDevice: s.BrokenFenceDevice(),
	}}
	for _, h := range cluster.Hosts {
		c.Members = append(c.Members, status.Member{Name: h.Name, Obstacle: s.Obstacle(h.Name)})
	}
	return c
}

// ReadVotes returns corosync's part of the state.
func ReadVotes(ctx context.Context, from Pacemaker, cluster *ha.Cluster) status.Votes {
	v, err := from.Votes(ctx)
	return status.Votes{Err: err, Address: cluster.Witness, Expected: v.Expected, Witness: v.Witness, WithoutWitness: v.WithoutWitness}
}

// unannounced names a protocol that the active host does not serve. A pool that only receives a copy
// counts as exported, and has nothing to serve.
func unannounced(active directory.Answer) string {
	for _, r := range active.Reports {
		if !r.State.Healthy() && r.State != directory.Exported {
			return fmt.Sprintf("%s is not served, but %s: see `journalctl -u tarn` on %s", r.Name(), r.State, r.Host)
		}
	}
	return ""
}
