//go:build guest

// Package firewall tests the isolation of pods and deploy/firewall in three network namespaces: a pod, a
// node that masquerades the pod, and a storage host.
package firewall

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

const (
	pod     = "tarn-pod"
	node    = "tarn-node"
	storage = "tarn-storage"

	// service is an address that the node translates to the storage host's NFS port.
	service = "203.0.113.1:80"
)

// networkPlugin accepts and masquerades all traffic of pods.
const networkPlugin = `table inet plugin {
	chain services { type nat hook prerouting priority -100; ip daddr 203.0.113.1 tcp dport 80 dnat ip to 192.0.2.10:2049; }
	chain pods { type filter hook forward priority -20; accept; }
	chain egress { type nat hook postrouting priority 100; iifname "pod0" masquerade; }
}
`

// inside runs f on a thread in a network namespace.
func inside(namespace string, f func() error) error {
	file, err := os.Open("/run/netns/" + namespace)
	if err != nil {
		return err
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // The runtime discards the locked thread when the goroutine ends.
		err := unix.Setns(int(file.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return errors.Join(<-done, file.Close())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func script(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "script")
	must(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return path
}

// createNetwork connects the namespaces. The storage host has no route to the pod,
// so the pod can only connect with the node's address.
func createNetwork(t *testing.T) {
	t.Helper()
	for _, name := range []string{pod, node, storage} {
		realhost.Sh(t, "ip", "netns", "add", name)
		t.Cleanup(func() { realhost.Sh(t, "ip", "netns", "delete", name) })
	}
	realhost.Sh(t, "ip", "-n", node, "-batch", script(t,
		"link add pod0 type veth peer name eth0 netns "+pod, "link add eth0 type veth peer name eth0 netns "+storage,
		"address add 198.51.100.1/24 dev pod0", "address add 2001:db8:1::1/64 dev pod0 nodad", "link set pod0 up",
		"address add 192.0.2.21/24 dev eth0", "address add 2001:db8::21/64 dev eth0 nodad", "link set eth0 up"))
	realhost.Sh(t, "ip", "-n", pod, "-batch", script(t,
		"address add 198.51.100.2/24 dev eth0", "address add 2001:db8:1::2/64 dev eth0 nodad", "link set eth0 up",
		"route add 0.0.0.0/0 via 198.51.100.1", "route add ::/0 via 2001:db8:1::1"))
	realhost.Sh(t, "ip", "-n", storage, "-batch", script(t,
		"address add 192.0.2.10/24 dev eth0", "address add 192.0.2.11/24 dev eth0", "address add 2001:db8::10/64 dev eth0 nodad",
		"link set eth0 up", "link set lo up"))
	for _, setting := range []string{"ipv4/ip_forward", "ipv6/conf/all/forwarding"} {
		must(t, inside(node, func() error { return os.WriteFile("/proc/sys/net/"+setting, []byte("1"), 0o600) }))
	}
	realhost.Sh(t, "ip", "netns", "exec", node, "nft", "-f", script(t, networkPlugin))
	for _, port := range []string{":2049", ":3260", ":443", ":9802", ":9806"} {
		must(t, inside(storage, func() error {
			listener, err := net.Listen("tcp", port)
			if err == nil {
				t.Cleanup(func() { must(t, listener.Close()) })
			}
			return err
		}))
	}
}

func connect(from, to string, timeout time.Duration) error {
	return inside(from, func() error {
		conn, err := net.DialTimeout("tcp", to, timeout)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func TestRulesBlockPodsAndAllowTheNode(t *testing.T) {
	createNetwork(t)
	servers := []string{"192.0.2.10:2049", "192.0.2.10:3260", "[2001:db8::10]:2049", "[2001:db8::10]:3260"}
	blocked := append([]string{service}, servers...)
	reaches := func(from string, addresses ...string) {
		t.Helper()
		for _, to := range addresses {
			must(t, connect(from, to, 30*time.Second))
		}
	}
	reaches(pod, blocked...)

	for range 2 {
		realhost.Sh(t, "ip", "netns", "exec", node, "nft", "-f", "../../deploy/firewall/tarn.nft")
	}
	for _, to := range blocked {
		var failure net.Error
		if err := connect(pod, to, time.Second); !errors.As(err, &failure) || !failure.Timeout() {
			t.Errorf("the pod's connection to %s: got %v, want a timeout", to, err)
		}
	}
	reaches(node, servers...)
	reaches(pod, "192.0.2.10:443", "[2001:db8::10]:443", "192.0.2.11:2049")
	reaches(pod, "192.0.2.10:9802", "192.0.2.10:9806") // as Tarn's router does

	rules := realhost.Sh(t, "ip", "netns", "exec", node, "nft", "list", "table", "inet", "tarn")
	if strings.Count(rules, " drop") != 2 || strings.Contains(rules, "packets 0 ") {
		t.Errorf("want two rules after a reload, each with dropped packets:\n%s", rules)
	}
}
