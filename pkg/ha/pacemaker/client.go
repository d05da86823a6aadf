// Package pacemaker reads and changes the state of the local Pacemaker through its commands. It
// makes no decisions.
package pacemaker

import (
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

// Ban keeps the pool away from a host, until Clear is called or the lifetime ends.
func (c Client) Ban(ctx context.Context, host string, lifetime time.Duration) error {
	return c.do(ctx, nil, "crm_resource", "--ban", "--resource="+PoolResource, "--node="+host, fmt.Sprintf("--lifetime=PT%.0fS", lifetime.Seconds()))
}

// Clear undoes Ban.
func (c Client) Clear(ctx context.Context, host string) error {
	return c.do(ctx, nil, "crm_resource", "--clear", "--resource="+PoolResource, "--node="+host)
}

// Votes holds the votes of corosync.
type Votes struct{ Expected, Witness int }

var (
	expectedVotes = regexp.MustCompile(`(?m)^Expected votes:\s+(\d)$`)
	witnessVotes  = regexp.MustCompile(`(?m)^\s*0\s+(\d)\s+Qdevice`)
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
	if v := (Votes{digit(expectedVotes), digit(witnessVotes)}); v.Expected > 0 {
		return v, nil
	}
	return Votes{}, fmt.Errorf("cannot read the votes: %w", cmp.Or(err, errors.New("corosync-quorumtool prints none")))
}
