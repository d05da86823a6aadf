package forward

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// probeTimeout limits one test connection. It allows for a lost SYN.
	probeTimeout = 2 * time.Second
	// probeInterval is the pause between two tests of all rules.
	probeInterval = time.Minute
)

// probe returns an error with the cause and the remedy if a rule's server answers directly, but
// not through the local address. It returns nil if the server does not answer at all.
func probe(ctx context.Context, r rule) error {
	if !r.Server.IsValid() {
		return nil
	}
	var problem error
	want, serverErr := pathTo(r.Server)
	switch have, err := pathTo(r.Local); {
	case serverErr != nil:
		return nil //nolint:nilerr // sync logs that the server has no route
	case err != nil || have.source != want.source:
		// The connection might succeed, but the server exports nothing to that source address.
		ip := map[bool]string{false: "ip", true: "ip -6"}[r.Local.Is6()]
		problem = fmt.Errorf("a routing rule, as of a VPN, overrides the route to %[1]s: see `%[2]s rule`, and add an earlier rule such as `%[2]s rule add pref 5000 to %[1]s lookup main`", r.Local, ip)
	case answers(ctx, r.Local) || !answers(ctx, r.Server) || answers(ctx, r.Local): // the server may have just started
		return nil
	default:
		problem = fmt.Errorf("%s answers, but not through the address %s: exempt both addresses from notrack rules, which Cilium can install, and from the node's firewall; see `nft list ruleset` and `iptables -t raw -S`", r.Server, r.Local)
	}
	if ctx.Err() != nil {
		return nil //nolint:nilerr // an interrupted test shows no problem
	}
	return fmt.Errorf("cannot forward the NFS traffic of pool %s: %w", r.Pool, problem)
}

// answers reports whether the host at an address accepts or refuses a connection to the NFS port.
func answers(ctx context.Context, a netip.Addr) bool {
	conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", netip.AddrPortFrom(a, volume.DefaultNFSPort).String())
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err == nil || errors.Is(err, unix.ECONNREFUSED)
}

// errMoved means that a rule changed during its test.
var errMoved = errors.New("the pool has just moved: retry")

// test probes a rule, and stores and logs the result. It returns errMoved if the result is outdated.
func (t *Table) test(ctx context.Context, r rule) error {
	err := probe(ctx, r)
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.Contains(t.rules, r) {
		return errMoved
	}
	t.setProblem(r.Pool, err)
	return err
}

// watch tests all rules regularly until ctx ends, because a node's routes and firewall can change
// under its mounts.
func (t *Table) watch(ctx context.Context) {
	for running := true; running; running = retry.Sleep(ctx, probeInterval) {
		t.mu.Lock()
		rules, err := slices.Clone(t.rules), t.sync()
		t.mu.Unlock()
		if err != nil {
			continue // Run logs the error
		}
		for _, r := range rules {
			_ = t.test(ctx, r) // test logs the error
		}
	}
}

func (t *Table) setProblem(pool string, err error) {
	if err == nil {
		t.problems.Delete(pool)
	} else {
		t.problems.Store(pool, err)
	}
	if t.logged.IsNewError("probe "+pool, err) {
		t.cfg.Log.WithError(err).WithField("pool", pool).Error("NFS forwarding does not work; forwarded mounts hang, and new volumes are mounted directly")
	}
}

// Problem returns the reason why the pool's traffic could not be forwarded at the last test, or
// nil. It does not block.
func (t *Table) Problem(pool string) error {
	problem, _ := t.problems.Load(pool)
	err, _ := problem.(error)
	return err
}

// Probe tests the rules that a driver's daemon has installed, and returns their number. It changes
// nothing. The error has the cause and the remedy for each rule that does not work.
func Probe(ctx context.Context, driver string) (tested int, err error) {
	rules, err := readRules(tableName(driver))
	for _, r := range rules {
		err = errors.Join(err, probe(ctx, r))
	}
	return len(rules), err
}
