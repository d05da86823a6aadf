//go:build guest

package forward

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func openTable(t *testing.T) *Table {
	log, _ := logtest.NewNullLogger()
	t.Cleanup(func() {
		realhost.Sh(t, "nft", "flush ruleset")
		realhost.Sh(t, "ip", "route", "flush", "root", network4.String())
	})
	return Open(Config{Driver: "test", IPv4: network4, IPv6: network6, Node: volume.NodeID{Name: "node"}, RunDir: t.TempDir(), Log: log})
}

func TestGuestRuleChangeReadsOnlyItsOwnConnections(t *testing.T) {
	const flows, sockets = 2000, 200
	serve(t)
	table := openTable(t)
	for pool, hosts := range map[string][2]string{"four": {"203.0.113.1", "203.0.113.2"}, "six": {"2001:db8::1", "2001:db8::2"}} {
		must(t, table.Follow(pool, at(hosts[0])))
		r, err := table.ensureRule(pool)
		must(t, err)
		local, host := r.Local, netip.MustParseAddr(hosts[0])

		udp, err := net.ListenUDP("udp", nil)
		must(t, err)
		defer udp.Close()
		for i := range uint16(flows) {
			_, err := udp.WriteToUDPAddrPort(nil, netip.AddrPortFrom(host, 10000+i))
			must(t, err)
		}
		l, err := net.Listen("tcp", net.JoinHostPort(hosts[0], "0"))
		must(t, err)
		defer l.Close()
		for range sockets {
			conn, err := net.Dial("tcp", l.Addr().String())
			must(t, err)
			defer conn.Close()
		}
		// These connections stand for mounts with and without the option port.
		other, err := net.Listen("tcp", net.JoinHostPort(hosts[0], "0"))
		must(t, err)
		defer other.Close()
		for _, port := range []uint16{2049, other.Addr().(*net.TCPAddr).AddrPort().Port()} {
			conn, err := net.Dial("tcp", netip.AddrPortFrom(local, port).String())
			must(t, err)
			defer conn.Close()
		}

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		must(t, table.Follow(pool, at(hosts[1])))
		runtime.ReadMemStats(&after)
		used := after.TotalAlloc - before.TotalAlloc
		t.Logf("%s: the change allocated %d bytes", pool, used)
		if used > 1<<20 { // reading all entries takes about 2 KiB for each
			t.Errorf("%s: the change has read unrelated entries", pool)
		}
		if found, err := listSockets(netip.MustParseAddr(hosts[0])); err != nil || len(found) < sockets {
			t.Errorf("%s: the filter finds %d sockets: %v", pool, len(found), err)
		}
		entries, err := os.ReadFile("/proc/net/nf_conntrack")
		must(t, err)
		others := 0
		for line := range strings.Lines(string(entries)) {
			if strings.Contains(line, "dst="+local.StringExpanded()+" ") && strings.Count(line, "src="+host.StringExpanded()+" ") == 2 {
				t.Errorf("an entry still forwards to the old host: %s", line)
			}
			if strings.Contains(line, "dst="+host.StringExpanded()+" ") {
				others++
			}
		}
		if others < sockets {
			t.Errorf("%s: only %d unrelated entries are left", pool, others)
		}
	}
}

// mountShare mounts the share of the pool tank, writes to it and unmounts it. It returns the mount.
func mountShare(t *testing.T, table *Table, options []string) mount.Info {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dir, mounter := t.TempDir(), mount.New(run.New(table.cfg.Log))
	must(t, table.Mount(ctx, attach.Target{Pool: "tank", Server: "203.0.113.1", Share: share}, options, func(source string) error {
		_, err := mounter.Mount(ctx, source, dir, "nfs", options, nil)
		return err
	}))
	finish(t, "a write", write(dir))
	mounts, err := mounter.At(ctx, dir)
	must(t, err)
	must(t, mounter.Unmount(ctx, dir))
	return mounts[0]
}

func TestGuestBrokenForwardingFallsBackAndNamesTheSetting(t *testing.T) {
	serve(t)
	realhost.Sh(t, "ip", "link", "add", "tarnvpn", "up", "type", "dummy")
	t.Cleanup(func() { realhost.Sh(t, "ip", "link", "delete", "tarnvpn") })
	realhost.Sh(t, "ip", "address", "add", "100.64.0.1/32", "dev", "tarnvpn")
	realhost.Sh(t, "ip", "route", "add", "default", "dev", "tarnvpn", "table", "52")
	table := openTable(t)
	must(t, table.Follow("tank", at("203.0.113.1")))
	want := func(source, problem string) {
		t.Helper()
		got := mountShare(t, table, nfs.Options(nil)).Source
		_, probed := Probe(t.Context(), "test")
		if !strings.HasPrefix(got, source) || !strings.Contains(fmt.Sprint(table.Problem("tank")), problem) || !strings.Contains(fmt.Sprint(probed), problem) {
			t.Errorf("mounted %s with the problems %v and %v, want %s and %s", got, table.Problem("tank"), probed, source, problem)
		}
	}

	realhost.Sh(t, "ip", "rule", "add", "pref", "5270", "lookup", "52")
	t.Cleanup(func() { realhost.Sh(t, "ip", "rule", "delete", "pref", "5270") })
	want("203.0.113.1:", "overrides the route")
	advice := strings.Split(fmt.Sprint(table.Problem("tank")), "`")
	realhost.Sh(t, "ip", strings.Fields(advice[len(advice)-2])[1:]...)
	t.Cleanup(func() { realhost.Sh(t, "ip", "rule", "delete", "pref", "5000") })
	want("198.18.", "<nil>")

	// The daemon also finds a problem that appears after the mount.
	realhost.Sh(t, "nft", "add table ip cni; add chain ip cni out { type filter hook output priority raw; }; add rule ip cni out ip saddr 203.0.113.0/24 notrack")
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { table.Run(ctx) })
	poll.Until(t, "the test of the rule", func() bool { return table.Problem("tank") != nil })
	want("203.0.113.1:", "notrack")
}

// A server that is down must not turn a volume into a direct one.
func TestGuestSilentServerIsNoForwardingProblem(t *testing.T) {
	serve(t)
	table := openTable(t)
	must(t, table.Follow("tank", at("203.0.113.1")))
	defer realhost.Silence(t, "203.0.113.1")()
	if got, err := sourceOf(table); err != nil || !strings.HasPrefix(got, "198.18.") || table.Problem("tank") != nil {
		t.Errorf("got %s, %v and the problem %v", got, err, table.Problem("tank"))
	}
}

func TestGuestMountStaysHardDespiteNfsmountConf(t *testing.T) {
	serve(t)
	table := openTable(t)
	must(t, table.Follow("tank", at("203.0.113.1")))
	const file = "/etc/nfsmount.conf.d/tarn-test.conf"
	must(t, os.MkdirAll("/etc/nfsmount.conf.d", 0o755))
	must(t, os.WriteFile(file, []byte("[ NFSMount_Global_Options ]\nSoft=True\nBackground=True\n"), 0o600))
	t.Cleanup(func() { must(t, os.Remove(file)) })
	for want, options := range map[string][]string{"soft": nfs.Options(nil), "hard": nfs.HostOptions(os.DirFS("/"), nil)} {
		if got := mountShare(t, table, options).SuperOptions; !slices.Contains(got, want) {
			t.Errorf("%s gives %s, want %s", options, got, want)
		}
	}
}
