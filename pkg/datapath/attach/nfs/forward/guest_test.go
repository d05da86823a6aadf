//go:build guest

package forward

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	logtest "github.com/sirupsen/logrus/hooks/test"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

const share = "/srv/tarn-forward"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serve exports a directory at four addresses of this machine, which has no default route.
func serve(t *testing.T) {
	realhost.Sh(t, "ip", "link", "add", "tarnfwd", "up", "type", "dummy")
	t.Cleanup(func() { realhost.Sh(t, "ip", "link", "delete", "tarnfwd") })
	for _, a := range []string{"203.0.113.1", "203.0.113.2", "2001:db8::1", "2001:db8::2"} {
		realhost.Sh(t, "ip", "address", "add", a, "dev", "tarnfwd")
	}
	const exports, options = "/etc/exports.d/tarn-forward-test.exports", "(rw,no_subtree_check,no_root_squash)"
	must(t, os.MkdirAll(share, 0o755))
	must(t, os.WriteFile(exports, []byte(share+" 203.0.113.0/24"+options+" 2001:db8::/64"+options+"\n"), 0o600))
	realhost.Sh(t, "exportfs", "-r")
	t.Cleanup(func() {
		must(t, os.Remove(exports))
		realhost.Sh(t, "exportfs", "-r")
		must(t, os.RemoveAll(share))
	})
}

// write starts a write that needs the server.
func write(dir string) <-chan error {
	done := make(chan error, 1)
	go func() { done <- os.WriteFile(fmt.Sprint(dir, "/", time.Now().UnixNano()), []byte("data"), 0o600) }()
	return done
}

func finish(t *testing.T, what string, done <-chan error) {
	t.Helper()
	poll.Until(t, what, func() bool { return len(done) > 0 })
	must(t, <-done)
}

// The machine is node and storage host at once. `make move` tests separate hosts.
func TestGuestForward(t *testing.T) {
	serve(t)
	log, logged := logtest.NewNullLogger()
	cfg := Config{Driver: "test", IPv4: network4, IPv6: network6, Node: volume.NodeID{Name: "node"}, RunDir: t.TempDir(), Log: log}
	table, mounter := Open(cfg), mount.New(run.New(log))
	t.Cleanup(func() { realhost.Sh(t, "nft", "flush ruleset") })
	dirs := map[string]string{}
	for _, pool := range [][2]string{{"direct", ""}, {"stays", "203.0.113.1"}, {"four", "203.0.113.1"}, {"six", "2001:db8::1"}} {
		dir, options := t.TempDir(), nfs.Options(nil)
		do := func(source string) error {
			_, err := mounter.Mount(t.Context(), source, dir, "nfs", options, nil)
			return err
		}
		if pool[1] == "" {
			must(t, do("203.0.113.1:"+share))
		} else {
			must(t, table.Follow(pool[0], at(pool[1])))
			must(t, table.Mount(t.Context(), attach.Target{Pool: pool[0], Server: pool[1], Share: share}, options, do))
		}
		t.Cleanup(func() { must(t, mounter.Unmount(context.Background(), dir)) })
		dirs[pool[0]] = dir
	}
	if clients := realhost.Sh(t, "cat", "/proc/fs/nfsfs/servers"); strings.Count(clients, " 198.18.") != 2 {
		t.Fatalf("the pools do not have their own NFS clients:\n%s", clients)
	}
	realhost.Sh(t, "nft", "-f", os.Getenv("TARN_TREE")+"/deploy/firewall/tarn.nft")

	for pool, hosts := range map[string][2]string{"four": {"203.0.113.1", "203.0.113.2"}, "six": {"2001:db8::1", "2001:db8::2"}} {
		must(t, table.Follow(pool, nil))
		held := write(dirs[pool])
		table = Open(cfg)
		must(t, table.Follow("stays", at("203.0.113.1")))
		finish(t, "a write to another pool", write(dirs["stays"]))
		finish(t, "a write to a direct mount", write(dirs["direct"]))
		if len(held) > 0 {
			t.Fatalf("pool %s has no host, but a write ended with %v", pool, <-held)
		}
		speak := realhost.Silence(t, hosts[0])
		must(t, table.Follow(pool, at(hosts[1])))
		finish(t, "the held write", held)
		speak()
	}

	// Administrators save the ruleset as text and load it again.
	listed := realhost.Sh(t, "nft", "list table inet "+table.name)
	realhost.Sh(t, "nft", "--check", listed)

	// The first flush happens while the daemon is down, and the second while it runs.
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for i := range 2 {
		realhost.Sh(t, "nft", "flush ruleset")
		four, six := write(dirs["four"]), write(dirs["six"])
		realhost.Sh(t, "ip", "route", "flush", "root", network4.String())
		if i == 0 {
			running.Go(func() { Open(cfg).Run(ctx) })
		}
		finish(t, "an IPv4 write after a flush", four)
		finish(t, "an IPv6 write after a flush", six)
		if got := realhost.Sh(t, "nft", "list table inet "+table.name); got != listed {
			t.Errorf("got the rules\n%s\nwant\n%s", got, listed)
		}
	}
	for _, e := range logged.AllEntries() {
		if e.Level <= logrus.WarnLevel {
			t.Errorf("logged %q %v", e.Message, e.Data)
		}
	}
}

// A thread without CAP_NET_ADMIN stands in for a kernel without nftables.
func TestGuestWithoutNftables(t *testing.T) {
	runtime.LockOSThread() // the thread ends with the test
	header, sets := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	must(t, unix.Capget(&header, &sets[0]))
	sets[0].Effective &^= 1 << unix.CAP_NET_ADMIN
	must(t, unix.Capset(&header, &sets[0]))

	log, logged := logtest.NewNullLogger()
	table := Open(Config{Driver: "test", IPv4: network4, RunDir: t.TempDir(), Log: log})
	must(t, table.Follow("tank", at("127.0.0.1")))
	got, err := sourceOf(table)
	must(t, err)
	if e := logged.LastEntry(); got != "127.0.0.1:/v" || !strings.Contains(e.Message, "directly") || !strings.Contains(fmt.Sprint(e.Data), "nf_tables") {
		t.Errorf("mounted %s and logged %q %v", got, e.Message, e.Data)
	}
	must(t, table.Follow("tank", at("127.0.0.2")))
}
