package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/config"
)

func TestPortals(t *testing.T) {
	refused := fmt.Errorf("dial: %w", syscall.ECONNREFUSED)
	silent := context.DeadlineExceeded
	for _, r := range []struct {
		mode       string
		err        error
		nfs, iscsi Status
	}{
		{config.Controller, nil, OK, OK},
		{config.Controller, refused, Fail, OK},
		{config.Controller, silent, Fail, Fail},
		{config.Node, nil, OK, OK},
		{config.Node, refused, Fail, Warn},
		{config.Node, silent, Fail, Fail},
		{config.Node, syscall.EHOSTUNREACH, Fail, Fail},
	} {
		c := newTestChecker(t, nodeFiles, nodeTools)
		c.cfg.Mode = r.mode
		if r.mode == config.Node {
			c.cfg.Pools, c.cfg.PortalHints = nil, []string{"192.0.2.10"}
		}
		c.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			if _, bounded := ctx.Deadline(); !bounded {
				t.Error("the dial has no deadline")
			}
			here, there := net.Pipe()
			return here, errors.Join(r.err, there.Close())
		}
		var list []Finding
		for _, l := range c.portalProbes() {
			list = append(list, collect(t, l.do)...)
		}
		want(t, named(t, list, "portal 192.0.2.10:2049"), r.nfs)
		want(t, named(t, list, "portal 192.0.2.10:3260"), r.iscsi)
	}
}

func TestASlowPortalIsReachable(t *testing.T) {
	for delay, status := range map[time.Duration]Status{8 * time.Second: OK, time.Hour: Fail} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestChecker(t, nodeFiles, nodeTools)
			c.timeout = hostProbeTimeout
			c.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
				if !retry.Sleep(ctx, delay) {
					return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
				}
				here, there := net.Pipe()
				return here, there.Close()
			}
			began := time.Now()
			want(t, c.runProbe(t.Context(), c.portal("192.0.2.10", 2049, nfsChecks{c}))[0], status)
			if took := time.Since(began); took >= hostProbeTimeout {
				t.Errorf("the probe took %s, which is too long for a router", took)
			}
		})
	}
}

func TestEachPortalIsTriedOnce(t *testing.T) {
	c := newTestChecker(t, nodeFiles, nodeTools)
	c.cfg.Pools = []config.Pool{
		{Name: "a", Parent: "a/csi", Addresses: []string{"192.0.2.10", "2001:db8::1"}, ISCSIPort: 3260},
		{Name: "b", Parent: "b/csi", Addresses: []string{"192.0.2.10"}, ISCSIPort: 3260},
	}
	var names []string
	for _, l := range c.portalProbes() {
		names = append(names, l.name)
	}
	want := "address 192.0.2.10, portal 192.0.2.10:2049, portal 192.0.2.10:3260, address 2001:db8::1, portal [2001:db8::1]:2049, portal [2001:db8::1]:3260"
	if got := strings.Join(names, ", "); got != want {
		t.Errorf("got %s", got)
	}
}

func TestNoPortalIsKnown(t *testing.T) {
	c := newTestChecker(t, nodeFiles, nodeTools)
	c.cfg.Mode, c.cfg.Pools = config.Node, nil
	looks := c.portalProbes()
	if len(looks) != 1 {
		t.Fatalf("%d looks", len(looks))
	}
	want(t, named(t, collect(t, looks[0].do), "portal"), OK, "not tried")
}

func TestAddresses(t *testing.T) {
	c := newTestChecker(t, nodeFiles, nodeTools)
	want(t, c.address("192.0.2.10"), OK)
	want(t, c.address("192.0.2.11"), Fail, "not assigned")
	c.addresses = func() ([]netip.Addr, error) { return nil, errors.New("netlink") }
	want(t, c.address("192.0.2.10"), Fail, "netlink")
	have, err := InterfaceAddresses()
	if err != nil || len(have) == 0 {
		t.Errorf("this host has the addresses %v, %v", have, err)
	}
}

func TestANodeNeedsOneHostOfEachPool(t *testing.T) {
	for _, r := range []struct {
		otherPool  string
		own, other error
		want       Status
	}{
		{"tank", syscall.ECONNREFUSED, nil, OK},
		{"tank", syscall.EHOSTUNREACH, nil, Warn},
		{"tank", syscall.ECONNREFUSED, syscall.ECONNREFUSED, Fail},
		{"vault", syscall.ECONNREFUSED, nil, Fail},
	} {
		c := newTestChecker(t, nodeFiles, nodeTools)
		c.cfg.Mode, c.cfg.Hosts = config.Node, config.Hosts{
			{Address: "192.0.2.10", Pools: []config.HostPool{{Name: "tank"}}},
			{Address: "192.0.2.11", Pools: []config.HostPool{{Name: r.otherPool}}},
		}
		c.dial = func(_ context.Context, _, to string) (net.Conn, error) {
			here, there := net.Pipe()
			return here, errors.Join(map[string]error{"192.0.2.10:2049": r.own, "192.0.2.11:2049": r.other}[to], there.Close())
		}
		want(t, collect(t, c.portal("192.0.2.10", 2049, nfsChecks{c}).do)[0], r.want)
	}
}
