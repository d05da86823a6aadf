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
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/ha"
	"github.com/tarn-csi/tarn/pkg/ha/fitness"
	"github.com/tarn-csi/tarn/pkg/ha/holders"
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
	// Directories returns the answers of both daemons, in the order of Cluster.Hosts.
	Directories func(context.Context, *ha.Cluster) ([]directory.Answer, error)
	// Holders is holders.Find, except in tests.
	Holders func(pool string) ([]holders.Holder, error)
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
	cluster, unreachable := v.Pacemaker.Status(ctx)
	local, err := v.Cluster.State(v.Root, v.Host)
	if err != nil {
		return Status{}, err
	}
	s := Status{Pool: local.Pool, Active: cluster.Active()}
	answers, err := v.Directories(ctx, v.Cluster)
	if err != nil {
		s.Warnings = []string{"cannot tell whether the hosts have ZFS, a daemon and their keys: " + err.Error()}
	}
	var obstacle, weakness string
	for i, h := range v.Cluster.Hosts {
		row := describeHost(h.Name, cluster, local)
		if unreachable != nil {
			row.Obstacle = "Pacemaker does not answer on " + v.Host
		}
		if err == nil {
			f := fitness.Of(h.Name, answers[i], answers[1-i])
			s.Warnings = append(s.Warnings, f.Warnings...)
			if h.Name == s.Active {
				weakness = cmp.Or(unannounced(answers[i]), f.Obstacle)
			} else {
				row.Obstacle = cmp.Or(row.Obstacle, f.Obstacle)
			}
		}
		s.Hosts, obstacle = append(s.Hosts, row), cmp.Or(obstacle, row.Obstacle)
	}
	if unreachable == nil && v.Cluster.SharedDisks && !cluster.HasFenceDevice() && ha.IsVirtual(v.Root) {
		s.Warnings = append(s.Warnings, ha.PauseRisk+": "+ha.PauseAdvice)
	}
	slices.Sort(s.Warnings)
	s.Warnings = slices.Compact(s.Warnings)
	switch {
	case unreachable != nil:
		s.Problem = unreachable.Error()
	case s.Active == "":
		s.Problem = "no host serves the pool: " + cmp.Or(local.Waiting, obstacle, "Pacemaker has not started it; see `crm_mon -1`")
	default:
		s.unfenced = cmp.Or(v.fencingProblem(cluster), v.witnessProblem(ctx))
		reason := cmp.Or(local.Waiting, obstacle, s.unfenced)
		if s.Problem, s.canMove = weakness, reason == ""; !s.canMove {
			s.Problem = strings.TrimSuffix("the pool cannot fail over: "+reason+"; "+weakness, "; ")
		}
	}
	return s, nil
}

func describeHost(name string, cluster pacemaker.Status, local ha.State) Host {
	row := Host{Name: name, Obstacle: cluster.Obstacle(name)}
	for _, c := range local.Copies {
		if c.Host != name {
			continue
		}
		if row.Copy = c.Text; !c.Current {
			row.Obstacle = cmp.Or(row.Obstacle, "the copy on "+name+" is not known to be current")
		}
	}
	return row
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

func (v View) fencingProblem(cluster pacemaker.Status) string {
	switch device := cluster.BrokenFenceDevice(); {
	case device != "":
		return "the fence device " + device + " is stopped or has failed"
	case v.Cluster.Watchdog == ha.NoWatchdog && !cluster.HasFenceDevice():
		return "there is neither a watchdog nor a fence device"
	}
	return ""
}

func (v View) witnessProblem(ctx context.Context) string {
	switch votes, err := v.Pacemaker.Votes(ctx); {
	case err != nil:
		return err.Error()
	case votes.Witness == 0:
		return "the witness " + v.Cluster.Witness + " gives no vote"
	case len(votes.WithoutWitness) > 0:
		return votes.WithoutWitness[0] + " lacks the vote of the witness: start corosync-qdevice there"
	}
	return ""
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
		text += fmt.Sprintf("%s\t%s\t%s\t%s\n", h.Name, role, cmp.Or(h.Copy, "shared"), cmp.Or(volume.EscapeLine(h.Obstacle), "-"))
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	_, err := fmt.Fprintf(t, "%s\nPool %s: %s\n", text, s.Pool, cmp.Or(volume.EscapeLine(s.Problem), "served, and the other host can take over"))
	return errors.Join(err, t.Flush())
}
