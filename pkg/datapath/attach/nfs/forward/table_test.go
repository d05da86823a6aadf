package forward

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

var network4, network6 = netip.MustParsePrefix("198.18.0.0/24"), netip.MustParsePrefix("2001:2::/64")

// at returns the NFS addresses of a host.
func at(addresses ...string) (list []netip.AddrPort) {
	for _, a := range addresses {
		list = append(list, netip.AddrPortFrom(netip.MustParseAddr(a), 2049))
	}
	return list
}

func TestPoolsStayApart(t *testing.T) {
	table := &Table{cfg: Config{Driver: "d", IPv4: network4, IPv6: network6, Node: volume.NodeID{Name: strings.Repeat("n", 200)}}}
	seen, server := map[string]bool{}, netip.MustParseAddr("127.0.0.1")
	for i := range 256 {
		pool := fmt.Sprint("pool", i)
		name := table.clientName(pool)
		local, err := table.newLocal(pool, server)
		if err != nil || seen[local.String()] || seen[name] || !network4.Contains(local) || len(name) > 64 {
			t.Fatalf("%s has the address %s and the client name %s: %v", pool, local, name, err)
		}
		seen[local.String()], seen[name] = true, true
		table.rules = append(table.rules, rule{Pool: pool, Local: local})
	}
	if local, err := table.newLocal("more", server); err == nil {
		t.Errorf("got %s from a full network", local)
	}
}

func TestChooseServer(t *testing.T) {
	r := rule{Pool: "tank", Local: network4.Addr(), Server: netip.MustParseAddr("127.0.0.3")}
	for addresses, want := range map[string]string{
		"::1 127.0.0.2":       "127.0.0.2",
		"127.0.0.2 127.0.0.3": "127.0.0.3",
		"":                    "invalid IP <nil>", // the rule holds the traffic
		"::1":                 "between IPv4 and IPv6",
	} {
		table := &Table{hosts: map[string][]netip.AddrPort{"tank": at(strings.Fields(addresses)...)}}
		if got := fmt.Sprint(table.chooseServer(r)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", addresses, got, want)
		}
	}
}

// sourceOf returns the source that a table chooses for a volume of the pool tank.
func sourceOf(table *Table, options ...string) (source string, err error) {
	err = table.Mount(context.Background(), attach.Target{Pool: "tank", Server: "127.0.0.1", Share: "/v"}, options, func(s string) error {
		source = s
		return nil
	})
	return source, err
}

func TestMountWithoutARule(t *testing.T) {
	if got, err := sourceOf(&Table{}, "vers=3"); got != "127.0.0.1:/v" || err != nil {
		t.Errorf("NFS 3: got %q and %v", got, err)
	}
	if got, err := sourceOf(&Table{}); got != "" || !errors.Is(err, fault.Unavailable) {
		t.Errorf("a pool without a host: got %q and %v", got, err)
	}
}

func FuzzAttribute(f *testing.F) {
	f.Add([]byte{16, 0, 1, 0x80, 12, 0, 1, 0x80, 8, 0, 2, 0, 192, 0, 2, 1})
	f.Add([]byte{0xff, 0xff, 1, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		if value := attribute(data, ctaTupleOrig, ctaTupleIP, ctaIPv4Dst); !bytes.Contains(data, value) {
			t.Errorf("%x is not a part of %x", value, data)
		}
	})
}
