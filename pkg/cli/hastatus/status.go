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
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/blockers"
	"github.com/tarn-csi/tarn/pkg/protect/ha/fitness"
	"github.com/tarn-csi/tarn/pkg/status"
)

var backoff = retry.Backoff{First: time.Second, Max: 3 * time.Second}

// Pacemaker is implemented by pacemaker.Client.
type Pacemaker interface {
	fitness.Pacemaker
	Ban(ctx context.Context, host string, lifetime time.Duration) error
	Clear(ctx context.Context, host string) error
}

// View reads the cluster from one of its hosts.
type View struct {
	Cluster   *ha.Cluster
	Host      string
	Root      fs.FS
	Pacemaker Pacemaker
	// Directories returns the answers of both daemons, in the order of Cluster.Hosts.
	Directories func(context.Context, *ha.Cluster) ([]directory.Answer, error)
	// Blockers is blockers.Find, except in tests.
	Blockers func(pool string) ([]blockers.Blocker, error)
}

// Status describes the cluster. Its JSON fields are a stable interface.
type Status struct {
	Pool string `json:"pool"`
	// Active is the host that serves the pool, or "".
	Active string `json:"active"`
	Hosts  []Host `json:"hosts"`
	// Problem is empty if the pool is served, and the other host could take over.
	Problem string `json:"problem"`
	// Warnings block nothing. Each names its remedy.
	Warnings []string `json:"warnings,omitempty"`
	// Reasons names the problems of the cluster, worst first.
	Reasons []status.Reason `json:"reasons,omitempty"`

	// canMove is true if there is no problem, or only one that a move can cure.
	canMove bool
	// unfenced is the reason why the cluster would not survive the reset of a host, or "".
	unfenced string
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
	cluster := fitness.Surveyor{Root: v.Root, Pacemaker: v.Pacemaker, Directories: v.Directories}.Read(ctx, v.Cluster)
	f, err := v.Cluster.State(v.Root, v.Host)
	if err != nil {
		return Status{}, err
	}
	f.Cluster = cluster
	return Describe(f), nil
}

// Describe arranges the problems of a state for the command. f.Cluster must be set.
func Describe(f status.Failover) Status {
	results := f.Examine(time.Now())
	s := Status{Pool: f.Pool, Active: f.Cluster.Active, Warnings: slices.Clone(f.Cluster.Warnings)}
	for _, p := range results.Problems() {
		switch s.Reasons = append(s.Reasons, p.Reason); p.Reason {
		case status.FencingDisabled, status.PoolAtRisk:
			s.Warnings = append(s.Warnings, p.Text())
		case status.FencingBroken, status.WitnessLost, status.WitnessVoteMissing:
			s.unfenced = cmp.Or(s.unfenced, p.Text())
		}
	}
	obstacle := results.Message(status.PoolWaits)
	for _, m := range f.Cluster.Members {
		row := describeHost(m, f)
		s.Hosts, obstacle = append(s.Hosts, row), cmp.Or(obstacle, row.Obstacle)
	}
	switch weakness := results.Message(status.ActiveHostUnfit); {
	case slices.Contains(s.Reasons, status.FailoverUnknown):
		s.Problem = results.Message(status.FailoverUnknown)
	case slices.Contains(s.Reasons, status.NoActiveHost):
		s.unfenced = "" // no service is left to protect
		s.Problem = "no host serves the pool: " + cmp.Or(obstacle, "Pacemaker has not started it; see `crm_mon -1`")
	case obstacle+s.unfenced != "":
		s.Problem = strings.TrimSuffix("the pool cannot fail over: "+cmp.Or(obstacle, s.unfenced)+"; "+weakness, "; ")
	default:
		s.Problem, s.canMove = weakness, true
	}
	return s
}

func describeHost(m status.Member, f status.Failover) Host {
	row := Host{Name: m.Name, Obstacle: m.Obstacle}
	if f.Cluster.Err != nil {
		row.Obstacle = "Pacemaker does not answer on " + f.Host
	}
	for _, c := range f.Copies {
		if c.Host != m.Name {
			continue
		}
		if row.Copy = c.Text; !c.Current {
			row.Obstacle = cmp.Or(row.Obstacle, "the copy on "+m.Name+" is not known to be current")
		}
	}
	if m.Name != f.Cluster.Active {
		row.Obstacle = cmp.Or(row.Obstacle, m.Unfit)
	}
	return row
}

// CheckStandby returns the reason why the other host could not take the pool from this one, or nil.
func (v View) CheckStandby(ctx context.Context) error {
	s, err := v.Status(ctx)
	for _, h := range s.Hosts {
		if reason := cmp.Or(h.Obstacle, s.unfenced); h.Name != v.Host && reason != "" {
			return errors.New(reason)
		}
	}
	return err
}

// Await returns the first status without a problem, or the last one when ctx ends.
func (v View) Await(ctx context.Context) (last Status, _ error) {
	for range backoff.Attempts(ctx) {
		s, err := v.Status(ctx)
		if err != nil || s.Problem == "" {
			return s, err
		}
		if ctx.Err() == nil || last.Pool == "" { // otherwise the problem is only the timeout
			last = s
		}
	}
	return last, nil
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
		text += fmt.Sprintf("%s\t%s\t%s\t%s\n", h.Name, role, cmp.Or(h.Copy, "shared"), cmp.Or(terminal.EscapeLine(h.Obstacle), "-"))
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	_, err := fmt.Fprintf(t, "%s\nPool %s: %s\n", text, s.Pool, cmp.Or(terminal.EscapeLine(s.Problem), "served, and the other host can take over"))
	return errors.Join(err, t.Flush())
}
