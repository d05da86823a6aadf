// Package pacemaker reads and changes the state of the local Pacemaker through its commands. It
// makes no decisions.
package pacemaker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// commandTimeout limits one command. Commands block while corosync forms a new membership.
const commandTimeout = time.Minute

// fenceTimeout exceeds the longest wait for a watchdog that ha.Timeouts allows.
const fenceTimeout = 150 * time.Second

// Runner runs child processes. *run.Runner implements it.
type Runner interface {
	Run(ctx context.Context, c run.Cmd) ([]byte, error)
}

// Client calls the Pacemaker of this host. Host names must be valid in ha.Cluster.
type Client struct{ Runner Runner }

func (c Client) output(ctx context.Context, stdin []byte, tool string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return c.Runner.Run(ctx, run.Cmd{Tool: tool, Args: args, Stdin: stdin})
}

func (c Client) do(ctx context.Context, stdin []byte, tool string, args ...string) error {
	_, err := c.output(ctx, stdin, tool, args...)
	return err
}

// Status returns this host's view of the cluster. After a network failure, the view is outdated
// for some seconds.
func (c Client) Status(ctx context.Context) (Status, error) {
	out, err := c.output(ctx, nil, "crm_mon", "--one-shot", "--inactive", "--output-as=xml", "--exclude=fencing")
	if err != nil {
		return Status{}, fmt.Errorf("cannot reach Pacemaker: %w", err)
	}
	return ParseStatus(out)
}

// Properties returns the cluster's options by name.
func (c Client) Properties(ctx context.Context) (map[string]string, error) {
	out, err := c.output(ctx, nil, "cibadmin", "--query", "--scope=crm_config")
	if err != nil {
		return nil, err
	}
	var config struct {
		Pairs []struct {
			Name  string `xml:"name,attr"`
			Value string `xml:"value,attr"`
		} `xml:"cluster_property_set>nvpair"`
	}
	if err := xml.Unmarshal(out, &config); err != nil {
		return nil, fmt.Errorf("cannot parse the output of cibadmin: %w", err)
	}
	values := map[string]string{}
	for _, p := range config.Pairs {
		values[p.Name] = p.Value
	}
	return values, nil
}

// Merge adds the elements of a <cib> document to the configuration in one step, and updates those
// that exist. All other elements stay.
func (c Client) Merge(ctx context.Context, cib string) error {
	return c.do(ctx, []byte(cib), "cibadmin", "--modify", "--xml-pipe")
}

func staleID(host string) string { return "tarn-stale-" + host }

func staleBan(host string) []byte {
	return fmt.Appendf(nil, `<rsc_location id=%q rsc=%q role="Promoted" node=%q score="-INFINITY"/>`, staleID(host), DisksResource, host)
}

// MarkStale forbids a host to write to its copy. It is idempotent.
func (c Client) MarkStale(ctx context.Context, host string) error {
	return c.do(ctx, staleBan(host), "cibadmin", "--modify", "--allow-create", "--scope=constraints", "--xml-pipe")
}

// ClearStale undoes MarkStale. It is idempotent.
func (c Client) ClearStale(ctx context.Context, host string) error {
	return c.do(ctx, staleBan(host), "cibadmin", "--delete", "--scope=constraints", "--xml-pipe")
}

// Ping returns nil if Pacemaker on a host answers. corosync delivers messages in order, so that host
// has then received all earlier changes from this host.
func (c Client) Ping(ctx context.Context, host string) error {
	return c.do(ctx, nil, "crmadmin", "--timeout=10s", "--status="+host)
}

// IsStaleAt reports whether host is marked as stale (see MarkStale). It reads the configuration on the host other,
// because the local one can be outdated. It fails if Pacemaker does not answer there.
func (c Client) IsStaleAt(ctx context.Context, other, host string) (bool, error) {
	out, err := c.output(ctx, nil, "cibadmin", "--query", "--scope=constraints", "--timeout=5", "--node="+other)
	return bytes.Contains(out, fmt.Appendf(nil, " id=%q", staleID(host))), err
}

// IsFencing reports whether the fencing of a host is under way.
func (c Client) IsFencing(ctx context.Context, host string) (bool, error) {
	out, err := c.output(ctx, nil, "stonith_admin", "--history="+host, "--verbose", "--output-as=xml")
	return bytes.Contains(out, []byte(` status="pending"`)), err
}

// Fence fences a host, unless that has just been done, and waits for the result. Pacemaker merges the
// request with its own (merge_duplicates in daemons/fenced/fenced_remote.c).
func (c Client) Fence(ctx context.Context, host string) error {
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout+commandTimeout)
	defer cancel()
	_, err := c.Runner.Run(ctx, run.Cmd{Tool: "stonith_admin", Args: []string{"--reboot=" + host, "--tolerance=10", fmt.Sprintf("--timeout=%.0f", fenceTimeout.Seconds())}})
	return err
}

// SetProperty stores a value among the cluster's options.
func (c Client) SetProperty(ctx context.Context, name, value string) error {
	return c.do(ctx, nil, "crm_attribute", "--type=crm_config", "--name="+name, "--update="+value)
}

// Ban keeps the pool away from a host, until Clear is called or the lifetime ends.
func (c Client) Ban(ctx context.Context, host string, lifetime time.Duration) error {
	return c.do(ctx, nil, "crm_resource", "--ban", "--resource="+PoolResource, "--node="+host, fmt.Sprintf("--lifetime=PT%.0fS", lifetime.Seconds()))
}

// Clear undoes Ban.
func (c Client) Clear(ctx context.Context, host string) error {
	return c.do(ctx, nil, "crm_resource", "--clear", "--resource="+PoolResource, "--node="+host)
}

// Votes holds the votes of corosync.
type Votes struct {
	Expected, Witness int
	// WithoutWitness lists the members that would lose quorum if they were alone.
	WithoutWitness []string
}

var (
	expectedVotes = regexp.MustCompile(`(?m)^Expected votes:\s+(\d)$`)
	witnessVotes  = regexp.MustCompile(`(?m)^\s*0\s+(\d)\s+Qdevice`)
	// unsupported matches a member whose qdevice is not registered, not alive or not voting (corosync-quorumtool(8)).
	unsupported = regexp.MustCompile(`(?m)^ *\d+ +\d +(?:NR|NA,\S+|A,NV,\S+) +(\S+)`)
)

// Votes returns the votes that the cluster should have, and those that the witness gives now.
func (c Client) Votes(ctx context.Context) (Votes, error) {
	out, err := c.output(ctx, nil, "corosync-quorumtool", "-s") // it fails without quorum, but prints the votes
	digit := func(pattern *regexp.Regexp) int {
		if m := pattern.FindSubmatch(out); m != nil {
			return int(m[1][0] - '0')
		}
		return 0
	}
	if v := (Votes{Expected: digit(expectedVotes), Witness: digit(witnessVotes)}); v.Expected > 0 {
		for _, m := range unsupported.FindAllSubmatch(out, -1) {
			v.WithoutWitness = append(v.WithoutWitness, string(m[1]))
		}
		return v, nil
	}
	return Votes{}, fmt.Errorf("cannot read the votes: %w", cmp.Or(err, errors.New("corosync-quorumtool prints none")))
}
