// Package hastatus implements tarn ha status and tarn ha move. It combines the kernel's state with
// Pacemaker's, and leaves all decisions to Pacemaker.
package hastatus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"text/tabwriter"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/ha"
	"github.com/tarn-csi/tarn/pkg/ha/pacemaker"
	"github.com/tarn-csi/tarn/pkg/volume"
)

var backoff = retry.Backoff{First: time.Second, Max: 3 * time.Second}

// Pacemaker is implemented by pacemaker.Client.
type Pacemaker interface {
	Status(ctx context.Context) (pacemaker.Status, error)
	Votes(ctx context.Context) (pacemaker.Votes, error)
	Ban(ctx context.Context, host string, lifetime time.Duration) error
	Clear(ctx context.Context, host string) error
}

// View reads the cluster from one of its hosts.
type View struct {
	Cluster   *ha.Cluster
	Host      string
	Root      fs.FS
	Pacemaker Pacemaker
}

// Status describes the cluster. Its JSON fields are a stable interface.
type Status struct {
	Pool string `json:"pool"`
	// Active is the host that serves the pool, or "".
	Active string `json:"active"`
	Hosts  []Host `json:"hosts"`
	// Problem is empty if the pool is served, and the other host could take over.
	Problem string `json:"problem"`
}

// Host is one row of the status.
type Host struct {
	Name string `json:"name"`
	// Copy describes the host's copy of the pool. It is empty with shared disks.
	Copy string `json:"copy"`
	// Obstacle is the reason why the host cannot get the pool, or "".
	Obstacle string `json:"obstacle"`
}

// Status returns the current state. A Pacemaker that does not answer is a problem, and not an error.
func (v View) Status(ctx context.Context) (Status, error) {
	cluster, unreachable := v.Pacemaker.Status(ctx)
	local, err := v.Cluster.State(v.Root, v.Host)
	if err != nil {
		return Status{}, err
	}
	s := Status{Pool: local.Pool, Active: cluster.Active()}
	var obstacle string
	for _, h := range v.Cluster.Hosts {
		row := Host{Name: h.Name, Obstacle: cluster.Obstacle(h.Name)}
		if unreachable != nil {
			row.Obstacle = "Pacemaker does not answer on " + v.Host
		}
		for _, c := range local.Copies {
			if c.Host != h.Name {
				continue
			}
			if row.Copy = c.Text; !c.Current {
				row.Obstacle = cmp.Or(row.Obstacle, "the copy on "+h.Name+" is not known to be current")
			}
		}
		s.Hosts, obstacle = append(s.Hosts, row), cmp.Or(obstacle, row.Obstacle)
	}
	switch {
	case unreachable != nil:
		s.Problem = unreachable.Error()
	case s.Active == "":
		s.Problem = "no host serves the pool: " + cmp.Or(local.Waiting, obstacle, "Pacemaker has not started it; see `crm_mon -1`")
	default:
		if reason := cmp.Or(local.Waiting, obstacle, v.witnessProblem(ctx)); reason != "" {
			s.Problem = "the pool cannot fail over: " + reason
		}
	}
	return s, nil
}

func (v View) witnessProblem(ctx context.Context) string {
	switch votes, err := v.Pacemaker.Votes(ctx); {
	case err != nil:
		return err.Error()
	case votes.Witness == 0:
		return "the witness " + v.Cluster.Witness + " gives no vote"
	}
	return ""
}

// Await returns the first status without a problem, or the last one when ctx ends.
func (v View) Await(ctx context.Context) (Status, error) {
	return v.await(ctx, func(s Status) bool { return s.Problem == "" })
}

func (v View) await(ctx context.Context, isDone func(Status) bool) (last Status, _ error) {
	for range backoff.Attempts(ctx) {
		s, err := v.Status(ctx)
		if err != nil || isDone(s) {
			return s, err
		}
		if ctx.Err() == nil || last.Pool == "" { // otherwise the problem is only the timeout
			last = s
		}
	}
	return last, nil
}

// Move makes the other host active, and returns its name. It refuses unless that host can take over.
func (v View) Move(ctx context.Context, timeout time.Duration) (to string, err error) {
	before, err := v.Status(ctx)
	if err != nil {
		return "", err
	}
	if before.Problem != "" {
		return "", fmt.Errorf("%s: wait with `tarn ha status --wait`", before.Problem)
	}
	// A ban that stayed would prevent the next failover. Its lifetime covers a command that is killed.
	defer func() { err = errors.Join(err, v.Pacemaker.Clear(context.WithoutCancel(ctx), before.Active)) }()
	if err := v.Pacemaker.Ban(ctx, before.Active, timeout); err != nil {
		return "", err
	}
	wait, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	hasMoved := func(s Status) bool { return s.Active != "" && s.Active != before.Active }
	after, err := v.await(wait, hasMoved)
	if err == nil && !hasMoved(after) {
		err = errors.New("the pool has not arrived on the other host: see `crm_mon -1`")
	}
	return after.Active, err
}

// Print writes a table of the hosts, and a summary.
func Print(w io.Writer, s Status) error {
	text := "HOST\tROLE\tCOPY\tOBSTACLE\n"
	for _, h := range s.Hosts {
		role := "standby"
		if h.Name == s.Active {
			role = "active"
		} else if h.Obstacle != "" {
			role = "-"
		}
		text += fmt.Sprintf("%s\t%s\t%s\t%s\n", h.Name, role, cmp.Or(h.Copy, "shared"), cmp.Or(volume.EscapeLine(h.Obstacle), "-"))
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	_, err := fmt.Fprintf(t, "%s\nPool %s: %s\n", text, s.Pool, cmp.Or(volume.EscapeLine(s.Problem), "served, and the other host can take over"))
	return errors.Join(err, t.Flush())
}
