package daemon

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
)

func TestAHostThatGetsItsAddressLateAnnouncesOnlyThat(t *testing.T) {
	const both = "192.0.2.1:2049 192.0.2.3:2049"
	first, second := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.3")
	for name, c := range map[string]struct {
		atStart, later []netip.Addr
		want           string
	}{
		"the network is late":    {nil, []netip.Addr{second}, "192.0.2.3:2049"},
		"the host is behind NAT": {nil, nil, both},
		"one of two links fails": {[]netip.Addr{first, second}, []netip.Addr{second}, both},
	} {
		own := c.atStart
		host := config.Config{Protocols: []string{"nfs"}, Pools: []config.Pool{{Name: "tank", Addresses: []string{"192.0.2.1", "192.0.2.3"}}}}
		l, err := newLateAddresses(host, func() ([]netip.Addr, error) { return own, nil })
		own = c.later
		reports := []directory.Report{{Key: directory.Key{Pool: "tank", Protocol: "nfs"}, Addresses: strings.Fields(both)}}
		if err := errors.Join(err, l.narrow(reports)); err != nil || strings.Join(reports[0].Addresses, " ") != c.want {
			t.Errorf("%s: got %q, %v", name, reports[0].Addresses, err)
		}
	}
}

func TestOnlyDisksAreOfferedAListedLinkThatIsDown(t *testing.T) {
	links := []string{"192.0.2.1", "198.51.100.1"}
	l, err := newLateAddresses(config.Config{
		Protocols: []string{"nfs", "iscsi"}, Pools: []config.Pool{{Name: "tank", Addresses: links, Multipath: true}},
		HostName: "a", Hosts: config.Hosts{{Name: "a", Pools: []config.HostPool{{Name: "tank", Addresses: links}}}},
	}, func() ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr(links[1])}, nil })
	for protocol, want := range map[string]int{"nfs": 1, "iscsi": 2} {
		reports := []directory.Report{{Key: directory.Key{Pool: "tank", Protocol: protocol}, Addresses: []string{links[0] + ":1", links[1] + ":1"}}}
		if err := errors.Join(err, l.narrow(reports)); err != nil || len(reports[0].Addresses) != want {
			t.Errorf("%s: got %q, %v", protocol, reports[0].Addresses, err)
		}
	}
}
