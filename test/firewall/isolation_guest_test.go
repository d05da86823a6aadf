//go:build guest

package firewall

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/node/isolate"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

const (
	// other is a further pod or node behind the node.
	other = "tarn-other"

	nfs, nfs6, iscsi = "192.0.2.10:2049", "[2001:db8::10]:2049", "192.0.2.10:3260"
)

var servers = isolate.Servers{Hosts: []string{"192.0.2.10", "2001:db8::10"}, Ports: []uint16{2049, 3260}}

func ip(t *testing.T, namespace string, lines ...string) {
	t.Helper()
	realhost.Sh(t, "ip", "-n", namespace, "-batch", script(t, lines...))
}

func nft(t *testing.T, namespace string, lines ...string) (out string) {
	t.Helper()
	must(t, inside(namespace, func() (err error) {
		out, err = realhost.Output("nft", "-f", script(t, lines...))
		return err
	}))
	return out
}

func wantOpen(t *testing.T, from string, addresses ...string) {
	t.Helper()
	for _, to := range addresses {
		must(t, connect(from, to, 30*time.Second))
	}
}

func wantClosed(t *testing.T, from string, addresses ...string) {
	t.Helper()
	errs := make([]error, len(addresses))
	var all sync.WaitGroup
	for i, to := range addresses {
		all.Go(func() { errs[i] = connect(from, to, 300*time.Millisecond) })
	}
	all.Wait()
	for i, err := range errs {
		if !strings.Contains(fmt.Sprint(err), "i/o timeout") {
			t.Errorf("%s to %s: got %v, want a timeout", from, addresses[i], err)
		}
	}
}

func prefixes(texts ...string) (list []netip.Prefix) {
	for _, s := range texts {
		list = append(list, netip.MustParsePrefix(s))
	}
	return list
}

// protect writes the rules. It returns a function that repairs them, and reports whether that was necessary.
func protect(t *testing.T, namespace string, cfg isolate.Config, s isolate.Servers) (repair func() bool) {
	t.Helper()
	log, lines := logtest.NewNullLogger()
	cfg.RunDir, cfg.StateDir, cfg.Log = t.TempDir(), t.TempDir(), log
	table := isolate.Open(cfg)
	repair = func() bool {
		lines.Reset()
		must(t, inside(namespace, func() error { table.Protect(t.Context(), s); return table.State().Err }))
		return lines.LastEntry() != nil
	}
	repair()
	return repair
}

func TestIsolationOfMasqueradedPods(t *testing.T) {
	createNetwork(t)
	nft(t, node, "add chain inet plugin own { type nat hook output priority -100; }", "add rule inet plugin own tcp dport 81 dnat ip to "+nfs)
	wantOpen(t, pod, nfs, nfs6, iscsi, service)
	repair := protect(t, node, isolate.Config{Enabled: true, NodeNetworks: prefixes("198.51.0.0/16")}, servers)
	wantClosed(t, pod, nfs, nfs6, iscsi, service)
	wantOpen(t, pod, "192.0.2.10:9802", "[2001:db8::10]:9806", "192.0.2.11:2049")
	wantOpen(t, node, nfs, nfs6, iscsi, "192.0.2.11:81")

	if nft(t, node, "add table inet unrelated"); repair() {
		t.Error("intact rules were written again")
	}
	for _, damage := range []string{"flush ruleset\n" + networkPlugin, "flush chain inet tarn-pods- sources", "add table inet tarn-pods- { flags dormant; }"} {
		nft(t, node, damage)
		wantOpen(t, pod, nfs)
		repair()
		wantClosed(t, pod, nfs, nfs6)
	}

	t.Run("exceptions", func(t *testing.T) {
		protect(t, node, isolate.Config{Enabled: true, Allow: prefixes("198.51.100.3/32", "192.0.2.0/24", "2001:db8:1::/64")}, servers)
		// Administrators save the whole ruleset, and load it at boot.
		nft(t, node, "flush ruleset", nft(t, node, "list ruleset"))
		wantOpen(t, pod, nfs6)
		wantClosed(t, pod, nfs)
	})
	t.Run("always closed", func(t *testing.T) {
		for _, enabled := range []bool{false, true} {
			protect(t, node, isolate.Config{Enabled: enabled, Allow: prefixes("198.51.100.2/32"), AlwaysClosed: []uint16{443}}, servers)
			wantOpen(t, pod, nfs)
			wantClosed(t, pod, "192.0.2.10:443")
		}
	})
	t.Run("second driver with many hosts", func(t *testing.T) {
		repair()
		many := isolate.Servers{Hosts: []string{"192.0.2.11"}, Ports: servers.Ports}
		for i := range 200 {
			many.Hosts = append(many.Hosts, fmt.Sprint("2001:db8:2::", i))
		}
		protect(t, node, isolate.Config{Driver: "second", Enabled: true}, many)
		wantClosed(t, pod, nfs, "192.0.2.11:2049")
	})
}

func TestIsolationCutsOnlyTheConnectionsOfPods(t *testing.T) {
	createNetwork(t)
	var listener net.Listener
	must(t, inside(storage, func() (err error) { listener, err = net.Listen("tcp", ":3261"); return err }))
	defer listener.Close()
	open := func(from string) (client, server net.Conn) {
		must(t, inside(from, func() (err error) { client, err = net.DialTimeout("tcp", "192.0.2.10:3261", time.Minute); return err }))
		server, err := listener.Accept()
		must(t, err)
		t.Cleanup(func() { client.Close(); server.Close() })
		return client, server
	}
	send := func(from, to net.Conn, limit time.Duration) error {
		_, err := from.Write([]byte{1})
		must(t, err)
		must(t, to.SetDeadline(time.Now().Add(limit)))
		_, err = to.Read([]byte{0})
		return err
	}
	ofPod, toPod := open(pod)
	ofNode, toNode := open(node)
	for _, namespace := range []string{node, storage} {
		protect(t, namespace, isolate.Config{Enabled: true}, isolate.Servers{Hosts: servers.Hosts, Ports: []uint16{3261}})
	}
	must(t, send(toNode, ofNode, 30*time.Second)) // the storage host's tracking begins with a reply
	must(t, send(ofNode, toNode, 30*time.Second))
	if err := send(ofPod, toPod, 300*time.Millisecond); !os.IsTimeout(err) {
		t.Errorf("the pod's connection: got %v, want a timeout", err)
	}
}

func TestIsolationOnAStorageHost(t *testing.T) {
	createNetwork(t)
	ip(t, node, "link set lo up", "address add 192.0.2.22/24 dev eth0")
	nft(t, node, "add rule inet plugin services tcp dport 30049 dnat ip to 192.0.2.21:2049", "add rule inet plugin services ip daddr 192.0.2.22 dnat ip to 198.51.100.1")
	var listener net.Listener
	must(t, inside(node, func() (err error) { listener, err = net.Listen("tcp", ":2049"); return err }))
	defer listener.Close()
	own, nodePort := []string{"192.0.2.21:2049", "[2001:db8::21]:2049", "198.51.100.1:2049"}, "192.0.2.21:30049"
	const otherNode, externalIP = storage, "192.0.2.22:2049"

	protect(t, node, isolate.Config{Enabled: true}, servers)
	wantOpen(t, pod, own...)
	wantOpen(t, otherNode, nodePort, externalIP)
	protect(t, node, isolate.Config{Enabled: true}, isolate.Servers{Hosts: []string{"192.0.2.21"}, Ports: servers.Ports})
	wantClosed(t, pod, own...)
	wantClosed(t, otherNode, nodePort, externalIP)
	wantOpen(t, otherNode, own[:2]...)
	wantOpen(t, node, own...)
}

func TestIsolationByInterface(t *testing.T) {
	createNetwork(t)
	ip(t, storage, "route add 203.0.113.128/25 via 192.0.2.21")
	nft(t, node, "add rule inet plugin egress ip saddr 203.0.113.130 tcp dport 2049 masquerade")
	const masqueraded, routed = nfs, iscsi
	// A macvlan interface stands for a physical one.
	const physical, bridge = "link add nic up link wire type macvlan mode passthru\n", "link add gate type bridge\n"
	for _, c := range []struct {
		name, links  string
		nodeNetworks []netip.Prefix
		open, closed []string
	}{
		{"nodes on a cable", "link add gate link wire type macvlan mode passthru", nil, []string{routed, masqueraded}, nil},
		{"nodes on a bridge", physical + bridge + "link set nic master gate", nil, []string{routed, masqueraded}, nil},
		{"nodes in containers", bridge + "link set wire master gate", prefixes("203.0.113.128/25"), []string{routed, masqueraded}, nil},
		{"pods on a bridge", bridge + "link set wire master gate", nil, nil, []string{routed, masqueraded}},
		{"both on a bridge", physical + bridge + "link set nic master gate\nlink set pod0 master gate", nil, []string{routed}, []string{masqueraded}},
		{"overlay", "address add 203.0.113.5/30 dev wire\nlink add gate type vxlan id 1 remote 203.0.113.6 dstport 4789", nil, []string{routed}, []string{masqueraded}},
	} {
		t.Run(c.name, func(t *testing.T) {
			realhost.Sh(t, "ip", "netns", "add", other)
			defer ip(t, node, "link delete gate", "link delete wire", "netns delete "+other)
			ip(t, node, "link add wire up type veth peer name wire netns "+other, c.links, "address add 203.0.113.129/25 dev gate", "link set gate up")
			uplink := "link set wire name eth0"
			if c.name == "overlay" {
				uplink = "address add 203.0.113.6/30 dev wire\nlink set wire up\nlink add eth0 type vxlan id 1 remote 203.0.113.5 dstport 4789"
			}
			ip(t, other, uplink, "address add 203.0.113.130/25 dev eth0", "link set eth0 up", "route add default via 203.0.113.129")
			protect(t, node, isolate.Config{Enabled: true}, isolate.Servers{})
			wantOpen(t, other, routed, masqueraded, service)
			// An exception for the node's address must not apply to masqueraded packets.
			protect(t, node, isolate.Config{Enabled: true, Allow: prefixes("192.0.2.21/32"), NodeNetworks: c.nodeNetworks}, servers)
			wantOpen(t, other, c.open...)
			wantClosed(t, other, append(c.closed, service)...)
		})
	}
}
